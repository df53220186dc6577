// Filters the targets in the browser, if the page lists all of them.

const filterField = document.querySelector("form[data-lists-all] input");
/** The state whose count was clicked, or an empty string. */
let filterState = "";
let filterDescription = "";
/** Whether each fold was open before the filter opened it. */
const wasOpen = new Map();

function matchesFilter(row, text) {
	const group = row.closest(".card > details")?.querySelector("summary:not(#g-) h3");
	const { keywords } = row.querySelector("a").dataset;
	const words = [row.cells[0].textContent, keywords, group?.textContent];
	const hasText = words.join(" ").toLowerCase().includes(text.toLowerCase());
	const selector = filterState === "muted" ? ".muted, .silenced" : `.${filterState}`;
	return hasText && (!filterState || row.matches(selector));
}

/** Opens the folds that have a match, and hides the others. */
function filterFolds(isFiltering) {
	for (const fold of findAll("main > .card details")) {
		if (!wasOpen.has(fold)) wasOpen.set(fold, fold.open);
		if (fold.matches(".healthy")) fold.firstChild.hidden = isFiltering;
		fold.hidden = !fold.querySelector("tbody tr:not([hidden])");
		fold.open = isFiltering || wasOpen.get(fold);
	}
}

function describeFilter(text, rows) {
	const state = filterState === "muted" ? "without alerts" : filterState;
	const criteria = [text && `“${text}”`, state].filter(Boolean).join(", ");
	const count = rows.filter((row) => !row.hidden).length;
	return criteria && `Only ${criteria}: ${count || "none"} of ${rows.length} targets`;
}

/** Puts the filter into the address bar, so that it can be shared. */
function saveFilter(text) {
	const query = new URLSearchParams(originalQuery);
	query.delete("q");
	query.delete("state");
	if (text) query.set("q", text);
	if (filterState) query.set("state", filterState);
	history.replaceState(null, "", query.toString() ? `?${query}` : location.pathname);
}

function applyFilter() {
	const text = filterField.value.trim();
	const rows = findAll(".targets tbody tr");
	for (const row of rows) row.hidden = !matchesFilter(row, text);
	filterFolds(Boolean(text || filterState));
	for (const link of findAll("[data-state]")) {
		link.removeAttribute("aria-current");
		if (link.dataset.state === filterState) link.setAttribute("aria-current", "true");
	}

	// Screen readers would announce an unchanged description again.
	const description = describeFilter(text, rows);
	if (description === filterDescription) return;
	filterDescription = description;
	const showAll = createElement("a", "Show all", { href: homeLink.href });
	const parts = description ? [`${description} · `, showAll] : [];
	document.getElementById("filter-status").replaceChildren(...parts);
	saveFilter(text);
}

function toggleStateFilter(event) {
	const state = event.target.closest("[data-state]")?.dataset.state;
	if (!state) return;
	event.preventDefault();
	filterState = state === filterState ? "" : state;
	applyFilter();
}

if (filterField) {
	filterField.addEventListener("input", applyFilter);
	filterField.form.addEventListener("submit", (event) => event.preventDefault());
	addEventListener("click", toggleStateFilter);
}

// Applies the filter without loading the page again, by asking for the updates of the filtered page.

/** Each search opens a connection, so it waits for a pause in the typing. */
const TYPING_PAUSE_MS = 150;

let typingTimer;

/** Puts a criterion into the address bar, from where it can be shared. An empty one is removed. */
function setFilter(name, value) {
	const query = new URLSearchParams(location.search);
	query.delete("page");
	if (value) query.set(name, value);
	else query.delete(name);
	history.replaceState(null, "", query.toString() ? `?${query}` : location.pathname);
	connect();
}

function handleTyping(event) {
	clearTimeout(typingTimer);
	typingTimer = setTimeout(setFilter, TYPING_PAUSE_MS, "q", event.target.value.trim());
}

function toggleStateFilter(event) {
	const link = event.target.closest("[data-state]");
	if (!link) return;
	event.preventDefault();
	setFilter("state", link.hasAttribute("aria-current") ? "" : link.dataset.state);
}

addEventListener("input", handleTyping);
addEventListener("submit", (event) => event.preventDefault());
addEventListener("click", toggleStateFilter);

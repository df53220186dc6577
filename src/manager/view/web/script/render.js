// Shows the parts of the page that the manager has sent.

const OUTLINE = "";
const CLOSED = "details:not([open])";
const CONTROL = "a[href], button";
const DOWN_NAMES_MAX = 3;
const TAG = /<[^>]*>/;
const PATH_DATA = / d="[^"]*"/g;

const loadedVersion = document.body.dataset.version;
/** The markup of each part by its ID. Only the manager builds markup. */
const parts = new Map();
/** The query for which the rows were sorted and folded. */
let layoutQuery = location.search;
/** The IDs of the rows that a reload would show unfolded. */
let unfoldedRows = [];
/** The summaries that the user has clicked. Their folding is left to the user. */
const clickedSummaries = new WeakSet();

function parseElement(markup) {
	return Object.assign(document.createElement("template"), { innerHTML: markup }).content
		.firstChild;
}

/** Replaces the icon of the tab. */
function setIcon(href) {
	const icon = findOne("[rel=icon]");
	if (icon.href !== href) icon.href = href;
}

function renderDocument() {
	const markup = parts.get(OUTLINE).replace(/<>(.*?)<>/g, (_, id) => parts.get(id) ?? "");
	const fresh = new DOMParser().parseFromString(markup, "text/html");
	const { version } = fresh.body.dataset;
	// Another release has its own style and script.
	if (version && version !== loadedVersion) location.reload();
	// Rows keep their places only within one list. A dead end, which has no version, has no list.
	if (layoutQuery !== location.search || !version) {
		for (const list of findAll("main > .card, .sites")) list.remove();
	}
	layoutQuery = location.search;
	unfoldedRows = findAll(`:is(${ROW}):not(${CLOSED} *)`, fresh).map(idOf);

	heldRows.length = 0;
	morphWithFocus(document.body, fresh.body);
	for (const held of heldRows) {
		// A row that has changed its group appears there once the user has left it.
		findAll(ROW)
			.find((row) => row.id === held.id && row !== held)
			?.remove();
	}
	document.title = fresh.title;
	setIcon(findOne("[rel=icon]", fresh).href);
}

/** Updates a part from the markup that is `shown` to its current one. */
function renderPart(shown, id) {
	const element = document.getElementById(id);
	const markup = parts.get(id);
	if (!element || !markup) return;
	if (markup.includes("&") || maskValues(markup) !== maskValues(shown)) {
		morphWithFocus(element, parseElement(markup));
		return;
	}
	// Most updates only change some numbers and bars, and parsing would be most of their cost.
	const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
	for (const text of markup.split(TAG).filter(Boolean)) {
		if (walker.nextNode().data !== text) morphText(walker.currentNode, text);
	}
	const shownPaths = shown.match(PATH_DATA);
	markup.match(PATH_DATA)?.forEach((attribute, index) => {
		if (attribute === shownPaths[index]) return;
		findAll("[d]", element)[index].setAttribute("d", attribute.split('"')[1]);
	});
}

/** Returns markup without its texts and the shapes of its paths. */
function maskValues(markup) {
	return markup.replace(/>[^<]+/g, ">…").replace(PATH_DATA, " d");
}

function findControls(parent) {
	return findAll(CONTROL, parent).filter((control) => control.checkVisibility());
}

/** If the control with the focus goes, hands that to the one that takes its place nearby. */
function morphWithFocus(element, fresh) {
	const focused = document.activeElement;
	if (!focused.matches(CONTROL) || !element.contains(focused)) {
		morph(element, fresh);
		return;
	}
	const { top, bottom } = focused.getBoundingClientRect();
	const wasOnScreen = bottom > 0 && top < innerHeight;
	const places = [];
	for (let parent = focused.parentNode; parent !== document; parent = parent.parentNode) {
		places.push([parent, findControls(parent).indexOf(focused)]);
	}

	morph(element, fresh);
	if (focused.isConnected) return;
	for (const [parent, index] of places) {
		const controls = parent.isConnected ? findControls(parent) : [];
		if (controls.length === 0) continue;
		const same = controls.find((other) => focused.href && other.href === focused.href);
		const heir = same ?? controls[index] ?? controls.at(-1);
		heir.focus({ preventScroll: true });
		if (wasOnScreen) heir.scrollIntoView({ block: "nearest" });
		return;
	}
}

/** Leaves only the name in a held row whose target or site no longer exists. */
function showRemoved(row) {
	row.className = row.matches(".site") ? "site unreachable" : "unreachable";
	for (const cell of findAll(":scope > * + *", row)) cell.replaceChildren();
	row.children[1].textContent = "Removed";
}

/** Makes the title of a fold describe its rows, which need not be those that the manager would fold. */
function updateFold(fold) {
	const total = findAll(ROW, fold).length;
	if (total === 0) {
		fold.remove();
		return;
	}
	const up = findAll("tr.up", fold).length;
	let count = up < total ? `${up} of ${total} up` : `${up} up`;
	if (fold.closest(".sites")) count = `${total} more site${total > 1 ? "s" : ""}`;
	const title = findOne(".fold-title", fold);
	const fresh = title.cloneNode();
	fresh.append(createElement("small", count));

	const down = findAll("tr.down th a", fold).map((link) => link.textContent);
	if (down.length > 0) {
		const names = down.slice(0, DOWN_NAMES_MAX).join(", ");
		const more = down.length > DOWN_NAMES_MAX ? ` and ${down.length - DOWN_NAMES_MAX} more` : "";
		fresh.prepend(createElement("b", `Down: ${names}${more}`, { className: "down" }));
	}
	morph(title, fresh);
}

/** Returns whether the user is on something that moves when an element grows. */
function isUserBelow(element) {
	if (element === document.body) return false;
	const next = element.nextElementSibling;
	return next ? isUserOn(next) || isUserBelow(next) : isUserBelow(element.parentNode);
}

/** Moves the failing rows in a closed fold to the top, where they are seen when it opens. */
function liftFailures(fold) {
	for (const body of findAll("tbody", fold)) {
		const failing = ["down", "unreachable", "slow"].flatMap((state) =>
			findAll(`tr.${state}`, body),
		);
		if (failing.some((row, index) => row !== body.children[index])) body.prepend(...failing);
	}
}

/** Opens the folds that hide a failure which a reload would show. */
function unfoldFailures() {
	for (const fold of findAll(CLOSED)) {
		liftFailures(fold);
		const hidesFailure = findAll(".down, .slow", fold).some((row) => unfoldedRows.includes(row.id));
		if (!hidesFailure || clickedSummaries.has(fold.firstChild)) continue;
		if (!isUserOn(fold) && !isUserBelow(fold)) fold.open = true;
	}
}

addEventListener("click", (event) => {
	const summary = event.target.closest("summary");
	if (summary) clickedSummaries.add(summary);
});

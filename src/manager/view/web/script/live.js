// Applies the manager's updates in place, without moving, folding or sorting anything.

/** The manager sends an update every second, so this long a pause means that it is gone. */
const LOST_AFTER_S = 8;
const RECONNECT_AFTER_MS = 3000;
const DOWN_NAMES_MAX = 3;

const headline = document.querySelector("#verdict h2");
let updates;
let connectedAt = 0;
let updatedAt = Date.now();
let isLost = false;

/** Sets the class of an element if the index is 0, and otherwise the content of that child. */
function updateCell([[id, index], content]) {
	const element = document.getElementById(id);
	const cell = index === 0 ? element : element?.children[index - 1];
	if (!cell) return;
	if (index === 0) {
		cell.className = content;
		return;
	}
	const hadFocus = cell.contains(document.activeElement);
	// Only the manager builds markup.
	cell.innerHTML = content;
	if (hadFocus) cell.querySelector("a")?.focus();
}

/** Names the targets that have failed in a fold of healthy ones. */
function updateHealthyFold(fold) {
	const total = findAll("tbody tr", fold).length;
	const up = findAll("tbody tr.up", fold).length;
	const down = findAll("tr.down th a", fold).map((link) => link.textContent);
	const title = fold.querySelector(".fold-title");
	title.replaceChildren(createElement("small", up < total ? `${up} of ${total} up` : `${up} up`));
	if (down.length === 0) return;
	const names = down.slice(0, DOWN_NAMES_MAX).join(", ");
	const more = down.length > DOWN_NAMES_MAX ? ` and ${down.length - DOWN_NAMES_MAX} more` : "";
	title.prepend(createElement("b", `Down: ${names}${more}`, { className: "down" }));
}

function applyUpdate(event) {
	updatedAt = Date.now();
	if (isLost) showLive(0);
	const cells = JSON.parse(event.data);
	if (cells.length === 0) return;
	const hasTargets = cells.some(([[id]]) => id.startsWith("t-"));
	if (hasTargets && !document.querySelector(".targets")) {
		// The fleet has just gained its first targets.
		location.reload();
		return;
	}

	cells.forEach(updateCell);
	const pageName = document.title.slice(document.title.lastIndexOf(" · "));
	document.title = headline.textContent + pageName;
	findAll(".healthy").forEach(updateHealthyFold);
	if (filterDescription) applyFilter();
}

function showLive(ageS) {
	isLost = false;
	liveLabel.className = "live marker up";
	liveLabel.textContent = `Live · ${ageS} s ago`;
}

/** Turns the page grey, and puts its headline into the past tense. */
function showLost() {
	isLost = true;
	const time = formatTime(updatedAt);
	const past = headline.textContent
		.replace(/^(All|The|No|A|Internet) /, (word) => word.toLowerCase())
		.replace(" works now", " worked")
		.replace(" are ", " were ")
		.replace(" is ", " was ");
	headline.textContent = `At ${time} ${past}`;
	headline.parentNode.className = "verdict unreachable not-live";
	liveLabel.className = "live marker slow";
	liveLabel.textContent = `Not live since ${time}, trying again`;
}

function connect() {
	connectedAt = Date.now();
	updates?.close();
	updates = new EventSource(resolveUrl(`${originalQuery || "?"}&live`));
	updates.addEventListener("cells", applyUpdate);
}

function checkConnection() {
	const ageS = Math.floor((Date.now() - updatedAt) / 1000);
	if (ageS < LOST_AFTER_S) {
		showLive(ageS);
		return;
	}
	if (!isLost) showLost();
	if (Date.now() - connectedAt > RECONNECT_AFTER_MS) connect();
}

connect();
setInterval(checkConnection, 1000);

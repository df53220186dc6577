// Follows the manager's stream of updates, and says so when that stops.

/** The manager sends an update every second, so this long a pause means that it is gone. */
const LOST_AFTER_S = 8;
const RECONNECT_AFTER_MS = 3000;
/** For how long a pressed button holds updates back, because they could move its link away. */
const PRESS_MAX_S = 5;
/** A hidden tab disconnects for this long after each update: all tabs share six connections. */
const HIDDEN_PAUSE_S = 10;

let updates;
/** The IDs of the held rows that the stream was asked to include. */
let requestedRows = [];
/** The parts whose latest change isn't shown yet: the markup that is shown, by their IDs. */
const pending = new Map();
let connectedAt = 0;
let updatedAt = Date.now();
let isLost = false;
let pauseS = 0;
let pauseTimer;

function ageInSeconds() {
	return Math.floor((Date.now() - updatedAt) / 1000);
}

/** Stores a part's new markup, or those of its tags and texts that have changed. */
function storeChange([id, change]) {
	const previous = parts.get(id) ?? "";
	if (!pending.has(id)) pending.set(id, previous);
	if (typeof change === "string") parts.set(id, change);
	else parts.set(id, Object.assign(previous.match(/[^<>]*[<>]|[^<>]+/g), change).join(""));
}

function applyUpdate(event) {
	Object.entries(JSON.parse(event.data)).forEach(storeChange);
	if (findOne(":active") && ageInSeconds() < PRESS_MAX_S) return;
	updatedAt = Date.now();
	if (isLost || !heldRows.every(isUserOn)) pending.set(OUTLINE, "");
	if (isLost) showLabel("up", "Live · 0 s ago");
	isLost = false;

	if (pending.has(OUTLINE)) renderDocument();
	else pending.forEach(renderPart);
	if (pending.size > 0) findAll(FOLD).forEach(updateFold);
	pending.clear();
	unfoldFailures();
	pauseIfHidden();
	updateHeldRows();
	dispatchEvent(new Event("updated"));
}

function pauseIfHidden() {
	pauseS = document.hidden ? HIDDEN_PAUSE_S : 0;
	if (!document.hidden) return;
	updates.close();
	// In a hidden tab, a repeating timer may run only once a minute, but a single one is on time.
	pauseTimer = setTimeout(connect, pauseS * 1000);
}

/** Shows the current state of the held rows. The manager sends that only on request. */
function updateHeldRows() {
	if (heldRows.some((row) => !requestedRows.includes(row.id))) {
		connect();
		return;
	}
	for (const row of heldRows) {
		if (parts.get(row.id)) renderPart("", row.id);
		else showRemoved(row);
	}
}

function showLabel(state, text) {
	const label = findOne(".live");
	if (!label || label.textContent === text) return;
	label.className = `live marker ${state}`;
	label.textContent = text;
}

/** Turns the page grey, empties its icon, and puts its headline into the past tense. */
function showLost() {
	isLost = true;
	const headline = findOne("#verdict h2");
	// A dead end claims nothing about the present.
	if (!headline) return;
	const time = formatTime(updatedAt);
	const past = headline.cloneNode();
	past.innerHTML = headline.innerHTML
		.replace(/(^|>)(All|The|No|A|Internet) /, (word) => word.toLowerCase())
		.replace(" works now", " worked")
		.replace(" are ", " were ")
		.replace(" is ", " was ");
	past.prepend(`At ${time} `);
	morph(headline, past);
	headline.parentNode.className = "verdict unreachable not-live";
	showLabel("slow", `Not live since ${time}, trying again`);
	document.title = `Not live since ${time} · ${findOne("h1").textContent}`;
	setIcon(findOne("[rel=icon]").href.replace(/fill=.*\//, "fill='none' stroke='gray'/%3E%3C/"));
}

function connect() {
	clearTimeout(pauseTimer);
	connectedAt = Date.now();
	requestedRows = heldRows.map((row) => row.id);
	const query = new URLSearchParams(location.search);
	query.set("live", requestedRows);
	updates?.close();
	updates = new EventSource(resolveUrl(`?${query}`));
	updates.addEventListener("open", () => parts.clear());
	updates.addEventListener("parts", applyUpdate);
	// Timers are slowed down in a background tab, but failed attempts to reconnect are not.
	updates.addEventListener("error", checkConnection);
}

function checkConnection() {
	if (ageInSeconds() < pauseS + LOST_AFTER_S) {
		showLabel("up", `Live · ${ageInSeconds()} s ago`);
		return;
	}
	if (!isLost) showLost();
	if (Date.now() - connectedAt > RECONNECT_AFTER_MS) connect();
}

connect();
setInterval(checkConnection, 1000);
addEventListener("visibilitychange", () => document.hidden || connect());

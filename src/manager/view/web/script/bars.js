// Shows the period and the meaning of the bar under the pointer.

const HOUR_MS = 3600 * 1000;
const BAR_PITCH_PX = 4;
const BAR_MEANINGS = {
	"bar-up": "up",
	"bar-partial": "a short outage, loss or a poor line",
	"bar-down": "down",
	"bar-off": "off",
	"bar-maintenance": "down in maintenance",
	"bar-unmeasured": "not measured",
	"bar-empty": "before the start",
};

/** Describes the hour or the day at the position x of a strip, which ends now. */
function describeBarPeriod(svg, x) {
	const isDaily = svg.getAttribute("aria-label").includes(" day");
	const barMs = isDaily ? 24 * HOUR_MS : HOUR_MS;
	const barsAgo = Math.floor((svg.getBoundingClientRect().right - x) / BAR_PITCH_PX);
	const start = (Math.floor(Date.now() / barMs) - barsAgo) * barMs;
	if (isDaily) return `24 h from ${formatTime(start, { day: "numeric", month: "short" })}`;
	return formatTime(start, { weekday: "short" });
}

function showBarTooltip(event) {
	const path = event.target.closest(".strip path");
	if (!path) return;
	const svg = path.parentNode;
	const meaning = BAR_MEANINGS[path.getAttribute("class")];
	// The bars of runs and of a short history have their own dashes, and are not hours or days.
	const isOnGrid = !svg.hasAttribute("class");
	const period = isOnGrid ? `${describeBarPeriod(svg, event.clientX)}: ` : "";
	svg.parentNode.title = period + meaning;
}

addEventListener("pointermove", showBarTooltip);

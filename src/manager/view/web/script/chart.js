// Shows the figures of the chart's bucket under the pointer, in place of those of the whole period.

/** Describes a bucket's reading: its median, fastest and slowest latency, and its loss if it has any. */
function describeReading(reading) {
	if (!reading) return "no probe";
	if (reading === "-") return "no answer";
	const [median, fastest, slowest, loss = "no"] = reading.split(" ");
	return `median ${median} ms (${fastest} to ${slowest}) · ${loss} loss`;
}

function showReadings(event) {
	const area = event.target.closest?.(".zoom");
	for (const figures of findAll("[data-readings]")) {
		if (!area) {
			figures.removeAttribute("data-shown");
			continue;
		}
		const readings = figures.dataset.readings.split(",");
		const { left, width } = area.getBoundingClientRect();
		const position = Math.floor(((event.clientX - left) / width) * readings.length);
		const index = Math.min(Math.max(position, 0), readings.length - 1);
		const start = Number(area.dataset.from) + index * area.dataset.step;
		const time = formatTime(start, { weekday: "short", day: "numeric", month: "short" });
		figures.dataset.shown = `${time}: ${describeReading(readings[index])}`;
	}
}

addEventListener("pointermove", showReadings);

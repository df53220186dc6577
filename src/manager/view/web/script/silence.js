// Sets and ends silences. A control's data-for is a duration, "up", or empty to end the silence.

/** How long an outcome remains after the next update, which shows whether there is a silence. */
const OUTCOME_SHOWN_MS = 3000;
const ANSWER_WITHIN_MS = 15000;

function requestSilence(target, duration) {
	const url = resolveUrl(`${findOne("h1 a").getAttribute("href")}api/v1/silences`);
	const request = {
		// The browser adds the login. This header proves that the page itself is asking.
		headers: { "X-Page-Origin": location.origin },
		redirect: "error",
		referrerPolicy: "same-origin",
		signal: AbortSignal.timeout(ANSWER_WITHIN_MS),
	};
	if (!duration) return fetch(`${url}?target=${target}`, { ...request, method: "DELETE" });
	const silence = duration === "up" ? { target, until_up: true } : { target, for: duration };
	return fetch(url, { ...request, method: "POST", body: JSON.stringify(silence) });
}

function describeSuccess(control) {
	if (!control.dataset.for) return "Lifted";
	return control.dataset.for === "up" ? "Silenced until up" : `Silenced for ${control.textContent}`;
}

function describeRefusal(response) {
	if (response.status === 401) return "Not done: log in again";
	// A proxy may respond with its own error page.
	const isPlainText = response.headers.get("Content-Type")?.includes("plain");
	if (!isPlainText) throw new Error(`HTTP ${response.status}`);
	return response.text();
}

function describeError(error) {
	if (error.name === "TimeoutError") return "No answer from the manager, so this may not be done";
	// The browser's own words for a failed connection are "Failed to fetch" or the like.
	return `Not done: ${error instanceof TypeError ? "can't reach the manager" : error.message}`;
}

function showUntilUpdated(outcome, message) {
	const text = new Text(message);
	outcome.replaceChildren(text);
	const removeSoon = () => setTimeout(() => text.remove(), OUTCOME_SHOWN_MS);
	addEventListener("updated", removeSoon, { once: true });
}

async function handleSilenceClick(event) {
	const control = event.target.closest("[data-for]");
	if (!control) return;
	event.preventDefault();
	const { target } = control.closest("[data-target]").dataset;
	const outcome = findOne("[role=status]", control.closest(".row-action, main"));
	try {
		outcome.textContent = "Sending…";
		const response = await requestSilence(target, control.dataset.for);
		if (response.ok) showUntilUpdated(outcome, describeSuccess(control));
		else outcome.textContent = await describeRefusal(response);
	} catch (error) {
		showUntilUpdated(outcome, describeError(error));
	}
}

addEventListener("click", handleSilenceClick);

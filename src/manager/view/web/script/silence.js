// Sets and ends silences. A control's data-for is a duration, "up", or empty to end the silence.

/** The place for the outcome beside the buttons, which only the pages of targets and sites have. */
const silenceOutcome = document.getElementById("silence-outcome");

function requestSilence(target, duration) {
	const url = resolveUrl(`${homeLink.getAttribute("href")}api/v1/silences`);
	const request = {
		// The browser adds the login. This header proves that the page itself is asking.
		headers: { "X-Page-Origin": location.origin },
		redirect: "error",
		referrerPolicy: "same-origin",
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
	return isPlainText ? response.text() : `Not done: HTTP ${response.status}`;
}

async function handleSilenceClick(event) {
	const control = event.target.closest("[data-for]");
	if (!control) return;
	event.preventDefault();
	const { target } = control.closest("[data-target]").dataset;
	const beside = control.closest(".row-action")?.querySelector("small") ?? silenceOutcome;
	// A live update replaces the text beside a row's link, so screen readers get a lasting copy.
	const spoken = silenceOutcome ?? document.getElementById("announcer");
	beside.textContent = "";
	spoken.textContent = "";

	let outcome;
	try {
		const response = await requestSilence(target, control.dataset.for);
		outcome = response.ok ? describeSuccess(control) : await describeRefusal(response);
	} catch (error) {
		outcome = `Not done: ${error.message}`;
	}
	beside.textContent = outcome;
	spoken.textContent = outcome;
}

addEventListener("click", handleSilenceClick);

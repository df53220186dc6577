// What the parts of the script share. The page works without the script: its filter is a form, and
// its counts are links.

"use strict";

function findOne(selector, parent = document) {
	return parent.querySelector(selector);
}

function findAll(selector, parent = document) {
	return [...parent.querySelectorAll(selector)];
}

function createElement(tag, textContent, properties) {
	return Object.assign(document.createElement(tag), { textContent }, properties);
}

/** Resolves a relative URL without the page's credentials, which fetch would reject. */
function resolveUrl(relative) {
	return new URL(relative, location.origin + location.pathname);
}

/** Formats a time in the page's zone, which need not be the viewer's. */
function formatTime(ms, dateFormat) {
	const { offset, zone } = findOne(".live").dataset;
	const format = { hour: "2-digit", minute: "2-digit", hourCycle: "h23", timeZone: "UTC" };
	const time = new Date(ms + offset * 1000).toLocaleString("en-GB", { ...dateFormat, ...format });
	return `${time} ${zone}`;
}

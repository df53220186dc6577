// Makes an element equal to a fresh rendering of it, with as few changes as possible.
//
// Nodes are changed in place, because replacing or moving one would end a focus, a selection or a
// click on it. Rows and groups also keep their order and their folding.

const ROW = ".targets tbody tr, .site";
/** The folds that hide some rows of a list. */
const FOLD = ".healthy, .sites details";
/** The elements whose content comes from the script. */
const SCRIPTED = ".live, [role=status]";
/** The attributes that the user and the script add. */
const LOCAL_ATTRIBUTES = ["open", "title", "data-shown"];

/** The rows that a reload wouldn't show in their place, and that stay because the user is on them. */
const heldRows = [];

function matches(node, selector) {
	return node instanceof Element && node.matches(selector);
}

/** Returns whether the pointer, the focus or an end of the selection is in a node. */
function isUserOn(node) {
	const { anchorNode, focusNode, isCollapsed } = getSelection();
	const hasSelection = !isCollapsed && (node.contains(anchorNode) || node.contains(focusNode));
	return hasSelection || node.contains(document.activeElement) || matches(node, ":hover");
}

/** Returns the ID of a node. A group has that of its summary. */
function idOf(node) {
	return (node.nodeName === "DETAILS" ? node.firstChild : node).id;
}

/** Returns what tells a node from its siblings. A link never turns into one that leads elsewhere. */
function keyOf(node) {
	if (matches(node, "a")) return `A ${node.getAttribute("href")}`;
	if (idOf(node)) return idOf(node);
	const isEntry = matches(node, ".problem, li, tr");
	return `${node.nodeName} ${isEntry ? findOne("a", node)?.textContent : node.classList?.[0]}`;
}

/** Returns the children of an element as if no row were folded. */
function listChildren(parent) {
	const children = [...parent.childNodes];
	const next = parent.nodeName === "TBODY" && parent.parentNode.nextSibling;
	if (matches(next, FOLD)) children.push(next);
	return children.flatMap((child) => {
		if (!matches(child, FOLD)) return child;
		// The rows of a fold that follows a table belong to that table.
		return matches(child, ".healthy") && child !== next ? [] : findAll(ROW, child);
	});
}

/** Removes a node, unless the user is on a row in it. The other rows go in any case. */
function removeUnlessHeld(node) {
	const rows = matches(node, ROW) ? [node] : [...(node.querySelectorAll?.(ROW) ?? [])];
	if (!rows.some(isUserOn)) {
		node.remove();
		return;
	}
	for (const row of rows) {
		if (isUserOn(row)) heldRows.push(row);
		else row.remove();
	}
}

function morphChildren(parent, fresh) {
	const unused = listChildren(parent);
	const pairs = listChildren(fresh).map((freshChild) => {
		const key = keyOf(freshChild);
		const index = unused.findIndex((child) => keyOf(child) === key);
		return [index < 0 ? freshChild : unused.splice(index, 1)[0], freshChild];
	});
	unused.forEach(removeUnlessHeld);

	let previous = null;
	for (const [child, freshChild] of pairs) {
		const isNew = child === freshChild;
		if (isNew || (child.previousSibling !== previous && !idOf(child) && !isUserOn(child))) {
			if (previous) previous.after(child);
			else parent.prepend(child);
		}
		if (!isNew) morph(child, freshChild);
		previous = child;
	}
}

function morphAttributes(element, fresh) {
	for (const name of element.getAttributeNames()) {
		if (!fresh.hasAttribute(name) && !LOCAL_ATTRIBUTES.includes(name)) {
			element.removeAttribute(name);
		}
	}
	for (const name of fresh.getAttributeNames()) {
		const value = fresh.getAttribute(name);
		if (name !== "open" && element.getAttribute(name) !== value) element.setAttribute(name, value);
	}
}

/** Replaces only the characters that differ, so that a selection of the others remains. */
function morphText(node, text) {
	const old = node.data;
	const shared = Math.min(old.length, text.length);
	let start = 0;
	while (start < shared && old[start] === text[start]) start++;
	let end = 0;
	while (start + end < shared && old.at(-1 - end) === text.at(-1 - end)) end++;
	node.replaceData(start, old.length - start - end, text.slice(start, text.length - end));
}

function morph(node, fresh) {
	// Equal tables may be followed by different folds.
	if (node.isEqualNode(fresh) && !matches(node, ".targets, tbody")) return;
	if (node instanceof Text) {
		morphText(node, fresh.data);
		return;
	}
	morphAttributes(node, fresh);
	if (!node.matches(SCRIPTED)) morphChildren(node, fresh);
}

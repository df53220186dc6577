#!/bin/sh
# Generates the man pages from the --help output in docs/help and from the pages of docs/reference about the fleet file:
#   sh docs/packaging/man.sh DIR             writes to DIR/man1 and DIR/man5, which must exist
set -eu

dir=$1
docs=$(cd "$(dirname "$0")/.." && pwd)
version="tcpmon $(sed -n 's/^version = "\(.*\)"/\1/p' "$docs/../Cargo.toml")"

# plain() escapes text for troff. verbatim() opens or closes a preformatted block.
common='
function plain(text) {
    gsub(/\\/, "\\(rs", text)
    gsub(/-/, "\\-", text)
    return text ~ /^[.\047]/ ? "\\&" text : text
}
function verbatim(on) {
    if (on != is_verbatim) print on ? ".PP\n.nf" : ".fi"
    is_verbatim = on
    gap = 0
}'

for program in tcpmon-server tcpmon-agent tcpmon-manager; do
    awk -v version="$version" "$common"'
    /^tcpmon-[a-z]+( [a-z]+)?: / {
        verbatim(0)
        colon = index($0, ": ")
        name = substr($0, 1, colon - 1)
        if (NR == 1) print ".TH " toupper(name) " 1 \"\" \"" version "\"\n.SH NAME\n" plain(name) " \\-"
        else print ".SH " plain(name)
        print plain(substr($0, colon + 2))
        about = 1
        next
    }
    /^$/ { about = options = 0; gap = is_verbatim; next }
    about { print plain($0); next }
    /^examples:$/ { print ".SH EXAMPLES"; next }
    /^usage: / && !usage++ { verbatim(0); print ".SH SYNOPSIS" }
    /^Commands / { verbatim(0); print ".SH COMMANDS"; next }
    /^options:$/ { verbatim(0); options = 1; if (usage == 1) print ".SH OPTIONS"; next }
    # The text begins in column 27, or on the next line if the option is long.
    options && /^  -/ {
        beside = substr($0, 25, 2) == "  "
        print ".TP\n\\fB" plain(substr($0, 3, beside ? 22 : 80)) "\\fR"
        $0 = beside ? substr($0, 27) : ""
    }
    options { sub(/^ +/, ""); if ($0) print plain($0); next }
    { verbatim(1); print (gap ? "\n" : "") plain($0); gap = 0 }
    END { verbatim(0); print ".SH SEE ALSO\ntcpmon\\-fleet(5)" }
    ' "$docs/help/$program.txt" >"$dir/man1/$program.1"
done

# Converts Markdown: headings, paragraphs, lists, code, and tables of keys.
awk -v version="$version" "$common"'
function inline(text,   parts, count, i) {
    while (match(text, /\[[^]]*\]\([^)]*\)/)) {
        link = substr(text, RSTART + 1, RLENGTH)
        text = substr(text, 1, RSTART - 1) substr(link, 1, index(link, "](") - 1) substr(text, RSTART + RLENGTH)
    }
    gsub(/\*\*/, "`", text)
    count = split(plain(text), parts, "`")
    text = parts[1]
    for (i = 2; i <= count; i++) text = text (i % 2 ? "\\fR" : "\\fB") parts[i]
    return text
}
NR == 1 { print ".TH TCPMON-FLEET 5 \"\" \"" version "\"\n.SH NAME\ntcpmon\\-fleet \\- what tcpmon monitors, and from where\n.SH DESCRIPTION"; next }
/^<!--/ { next }
/^```/ { verbatim(!is_verbatim); next }
is_verbatim { print plain($0); next }
/^\|/ {
    count = split(substr($0, 3, length($0) - 4), cell, / \| /)
    if (!rows++) split(substr($0, 3, length($0) - 4), title, / \| /)
    if (rows < 3) next
    print ".TP\n" inline(cell[1])
    for (i = 2; i <= count; i++) if (cell[i] != "") print (title[i] == "default" && cell[i] != "required" ? "default: " : "") inline(cell[i]) (i < count ? ";" : "")
    next
}
{ rows = 0 }
/^### / { print ".SS " inline(substr($0, 5)); next }
/^##? / { sub(/^#+ /, ""); print ".SH " inline(toupper($0)); next }
/^- / { print ".IP \\(bu 2\n" inline(substr($0, 3)); next }
/^$/ { print ".PP"; next }
{ sub(/^ +/, ""); print inline($0) }
' "$docs/reference/fleet.md" "$docs/reference/import.md" "$docs/reference/checks.md" "$docs/reference/sites.md" "$docs/reference/alerts.md" >"$dir/man5/tcpmon-fleet.5"

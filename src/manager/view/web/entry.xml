<entry>
<id>{id}</id>
<title>{title} {state}</title>
<published>{from}</published>
<updated>{updated}</updated>
<link href="target/{target}"/>
<summary>{summary}</summary>
</entry>

<?xml version="1.0" encoding="utf-8"?>
<feed xmlns="http://www.w3.org/2005/Atom">
<id>{id}</id>
<title>{title}: outages</title>
<updated>{updated}</updated>
<author><name>{title}</name></author>
<link rel="self" href="feed.atom"/>
<link href="./"/>
{entries}</feed>

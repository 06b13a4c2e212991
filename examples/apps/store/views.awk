# Prints synthetic views that end at the Unix time now. Visitors either camp or cook, and nobody has seen the hammock.
function random(n) { seed = seed * 16807 % 2147483647; return seed % n }
BEGIN {
	seed = 1
	split("tent stove lantern kayak pan knife kettle whisk", items)
	print "at,visitor,item"
	for (i = 0; i < 300; i++) {
		visitor = int(i / 3)
		printf "%d,v%d,%s\n", now - (300 - i) * 60, visitor, items[1 + visitor % 2 * 4 + random(4)]
	}
	printf "%d,ada,tent\n", now
}

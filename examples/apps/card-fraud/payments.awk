# Prints 30 days of synthetic payments that end at the Unix time now. Thieves use their own devices, and spend more.
function random(n) { seed = seed * 16807 % 2147483647; return seed % n }
BEGIN {
	seed = 1
	print "id,at,card,shop,device,cents,fraud"
	for (i = 0; i < 3000; i++) {
		card = random(100)
		fraud = i > 300 && card != 42 && random(20) == 0
		device = fraud ? "thief-" random(12) : random(30) ? "phone-" card : "laptop-" card
		cents = (20 + card) * (50 + random(100)) * (fraud ? 2 + random(8) : 1)
		printf "p%d,%d,c%d,s%d,%s,%d,%d\n", i, now - (3000 - i) * 864, card, random(20), device, cents, fraud
	}
}

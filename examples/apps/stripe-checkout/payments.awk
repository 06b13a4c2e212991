# Prints 120 days of synthetic attempts that end at the Unix time now. Thieves open new accounts, spend more, and often
# share devices. The banks refuse a third of their cards, and the other frauds are disputed after 5 to 15 days.
# It writes those disputes to disputes.csv. The last three labels are empty: there is no inquiry and no win, without
# which the disputed money affects no decision.
function random(n) { seed = seed * 16807 % 2147483647; return seed % n }
BEGIN {
	seed = 1
	print "id,at,customer,card,device,cents,currency,card_country,shipping_country,failed,stolen,inquiry,won,disputed"
	print "id,time,value" >"disputes.csv"
	for (i = 0; i < 3000; i++) {
		age = (3000 - i) * 3456
		thief = random(14) == 0
		who = thief || random(5) == 0 ? 1000 + i : random(150)
		device = thief && random(3) ? "thief-" random(4) : "phone-" who
		card = random(4) ? who : 5000 + i # genuine customers also use new cards
		cents = (20 + who % 60) * (50 + random(100)) * (thief ? 1 + random(6) : 1)
		country = random(thief ? 2 : 15) ? "DE" : "US"
		failed = random(thief ? 3 : 20) ? "" : 1
		stolen = thief && failed && i % 4 == 0 ? 1 : ""
		delay = (5 + i % 11) * 86400
		if (thief && !failed && age > delay)
			printf "p%d,%d,true\n", i, now - age + delay >"disputes.csv"
		printf "p%d,%d,u%d,c%d,%s,%d,eur,%s,DE,%s,%s,,,\n", i, now - age, who, card, device, cents, country,
			failed, stolen
	}
}

# Prints 30 days of synthetic logins that end at the Unix time now. Attackers share a few addresses, and some are local.
function random(n) { seed = seed * 16807 % 2147483647; return seed % n }
BEGIN {
	seed = 1
	print "id,at,user,ip,device,country,password_ok,takeover"
	for (i = 0; i < 3000; i++) {
		user = random(100)
		takeover = i > 300 && user != 42 && random(25) == 0
		ip = takeover ? "203.0.113." random(8) : "192.0.2." user
		device = takeover || random(40) == 0 ? "browser-" i : "phone-" user
		country = random(takeover ? 2 : 30) ? "NO" : "BR"
		ok = takeover || random(10) ? "true" : "false"
		printf "l%d,%d,u%d,%s,%s,%s,%s,%d\n", i, now - (3000 - i) * 864, user, ip, device, country, ok, takeover
	}
}

# Imports a file into each stream kind that the manual has no example for, and reads the result.
granary dev &
until granary status >/dev/null 2>&1; do sleep 0.2; done

printf 'device,bpm,spo2\nw1,72,\nw1,35,88\n' >readings.csv
granary import events readings.csv --kind heartbeat --type Reading --key device
granary publish <<EOF
{"specversion":"1.0","id":"1","source":"/w2","type":"com.example.watch.reading","subject":"heartbeat/w2","data":{"bpm":195,"battery":80}}
EOF
granary tail heartbeat.alerts --from beginning --until-live

printf 'to,sender,text\nada,bob,Lunch?\nada,bob,At noon\nada,eve,Hello\n' >messages.csv
granary import events messages.csv --kind inbox --type Message --key to
granary grain query inbox/ada Unread
granary tail inbox.notifications --from beginning --until-live

printf 'job,part\nembed-7,2\nembed-7,1\nembed-7,2\n' >reports.csv
granary import events reports.csv --kind job --type Report --key job
printf 'job,owner,parts,timeout_seconds\nembed-7,ada,2,3600\n' >jobs.csv
granary import events jobs.csv --kind job --type Start --key job
granary grain query job/embed-7 GetProgress

awk 'BEGIN { print "value"; for (i = 0; i < 2000; i++) print i % 7 + (i < 1000 ? 40 : 50) }' >latency.csv
granary import events latency.csv --kind monitor --type Observed --key-value latency
granary tail monitor.drift --from beginning --until-live

granary publish <<EOF
{"specversion":"1.0","id":"1","source":"/me","type":"Deposited","subject":"portfolio/ada","data":{"amount":5000}}
{"specversion":"1.0","id":"2","source":"/me","type":"Follow","subject":"portfolio/ada","data":{"instrument":"ACME","stake":1000}}
EOF
awk 'BEGIN { print "time,price"; for (i = 0; i < 120; i++) printf "%d,%d\n", 1740819600 + 60 * i, 500 + 50 * sin(i / 5) }' >ticks.csv
granary import events ticks.csv --kind instrument --type Tick --key-value ACME
granary grain query instrument/ACME Quote
granary grain query portfolio/ada Value

echo route,start,end >transits.csv
for d in 1 2 3 4 5; do printf '%s\n' "road,2025-03-0$d,2025-03-1$d" "rail,2025-03-0$d,2025-03-0$((d + 3))"; done >>transits.csv
granary import events transits.csv --kind lane --type Transit --key-value lyon-oslo
printf 'parcel,time,lane,route,promised\np1,2025-03-20,lyon-oslo,road,2025-03-25\n' >orders.csv
granary import events orders.csv --kind shipment --type Booked --key parcel
granary grain query shipment/p1 Track
granary tail shipment.delays --from beginning --until-live

printf 'user,post,topic,clicked\nada,1,jazz,true\nada,2,golf,false\nada,3,jazz,true\n' >impressions.csv
granary import events impressions.csv --kind feed --type Shown --key user
printf 'user,post,topic\nada,4,jazz\nada,5,golf\n' >posts.csv
granary import events posts.csv --kind feed --type Posted --key user
granary grain query feed/ada Rank

kill $! && wait

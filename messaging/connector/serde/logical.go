package serde

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"time"
)

// maxDecimal limits a decimal's scale and bytes, because formatting takes more than linear time.
const maxDecimal = 1000

const connectDecimal = "org.apache.kafka.connect.data.Decimal"

// temporal is an integer that counts units since the Unix epoch or midnight.
type temporal struct {
	unit   time.Duration
	layout string
}

const (
	day       = 24 * time.Hour
	timeOfDay = "15:04:05.999999999"
	localTime = time.DateOnly + "T" + timeOfDay
)

// temporals are the logical types of Avro, Kafka Connect and Debezium.
var temporals = map[string]temporal{
	"date":                   {day, time.DateOnly},
	"time-millis":            {time.Millisecond, timeOfDay},
	"time-micros":            {time.Microsecond, timeOfDay},
	"timestamp-millis":       {time.Millisecond, time.RFC3339Nano},
	"timestamp-micros":       {time.Microsecond, time.RFC3339Nano},
	"timestamp-nanos":        {time.Nanosecond, time.RFC3339Nano},
	"local-timestamp-millis": {time.Millisecond, localTime},
	"local-timestamp-micros": {time.Microsecond, localTime},
	"local-timestamp-nanos":  {time.Nanosecond, localTime},

	"org.apache.kafka.connect.data.Date":      {day, time.DateOnly},
	"org.apache.kafka.connect.data.Time":      {time.Millisecond, timeOfDay},
	"org.apache.kafka.connect.data.Timestamp": {time.Millisecond, time.RFC3339Nano},

	"io.debezium.time.Date":           {day, time.DateOnly},
	"io.debezium.time.Time":           {time.Millisecond, timeOfDay},
	"io.debezium.time.MicroTime":      {time.Microsecond, timeOfDay},
	"io.debezium.time.NanoTime":       {time.Nanosecond, timeOfDay},
	"io.debezium.time.Timestamp":      {time.Millisecond, time.RFC3339Nano},
	"io.debezium.time.MicroTimestamp": {time.Microsecond, time.RFC3339Nano},
	"io.debezium.time.NanoTimestamp":  {time.Nanosecond, time.RFC3339Nano},
}

// format returns n itself if the layout cannot hold it, as for the values that databases use for infinity.
func (t temporal) format(n int64) any {
	const year1, year10000 = -62135596800, 253402300800
	var seconds, nanos int64
	if t.unit == day {
		seconds = max(min(n, 1<<32), -1<<32) * int64(day/time.Second)
	} else {
		perSecond := int64(time.Second / t.unit)
		seconds, nanos = n/perSecond, n%perSecond*int64(t.unit)
	}
	if seconds < year1 || seconds >= year10000 || t.layout == timeOfDay && (n < 0 || seconds >= int64(day/time.Second)) {
		return n
	}
	return time.Unix(seconds, nanos).UTC().Format(t.layout)
}

// decimal returns the exact value of a big-endian two's-complement integer divided by 10 to the power of scale.
func decimal(unscaled []byte, scale int64) (json.Number, error) {
	if len(unscaled) > maxDecimal || scale > maxDecimal || scale < -maxDecimal {
		return "", fmt.Errorf("a decimal's bytes or scale exceed %d", maxDecimal)
	}
	if len(unscaled) == 0 {
		return "", errors.New("a decimal is empty")
	}
	n, sign := new(big.Int).SetBytes(unscaled), ""
	if unscaled[0] >= 0x80 {
		n, sign = n.Sub(new(big.Int).Lsh(big.NewInt(1), uint(8*len(unscaled))), n), "-"
	}
	digits := n.String()
	if scale > 0 {
		digits = strings.Repeat("0", max(int(scale)+1-len(digits), 0)) + digits
		point := len(digits) - int(scale)
		digits = digits[:point] + "." + digits[point:]
	} else if n.Sign() != 0 {
		digits += strings.Repeat("0", int(-scale))
	}
	return json.Number(sign + digits), nil
}

// variableDecimal is Debezium's record of a scale and an unscaled value.
const variableDecimal = "io.debezium.data.VariableScaleDecimal"

package table

import (
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// showNumber returns a decimal number without a sign in the section's format,
// and whether it was rounded to zero.
func (s *section) showNumber(number string) (text string, zero, ok bool) {
	if s.has(general) || !s.has(digit) {
		return s.around(number), !s.has(general), true
	}
	// Fractions round 1.005 up, as spreadsheet programs do; a float64 would not.
	n, ok := new(big.Rat).SetString(number)
	if !ok {
		return "", false, false
	}
	tokens, grouped := scale(s.tokens, n)
	if at := index(tokens, slash); at > 0 && tokens[at-1].kind == digit {
		text, ok = showFraction(tokens[:at], tokens[at+1:], n, grouped)
		return text, !strings.ContainsAny(text, "123456789"), ok
	}
	var power string
	if at := index(tokens, exponent); at >= 0 {
		power = showPower(tokens[:at], tokens[at], tokens[at+1:], n)
		tokens = tokens[:at]
	}
	before, after := cutAtPoint(tokens)
	whole, decimals, _ := strings.Cut(n.FloatString(countDigits(after)), ".")
	text = fillDigits(before, strings.TrimLeft(whole, "0"), grouped) + fillDecimals(after, decimals) + power
	return text, strings.Trim(whole+decimals, "0") == "", true
}

// scale applies percent signs to n, and the commas after the digits, each of
// which divides by 1000. It returns the tokens without those commas, and whether
// one stood between digits.
func scale(all []token, n *big.Rat) (tokens []token, grouped bool) {
	for i, t := range all {
		if t.kind == percent {
			n.Mul(n, big.NewRat(100, 1))
		}
		switch {
		case t.kind != comma || len(tokens) == 0 || tokens[len(tokens)-1].kind != digit:
			tokens = append(tokens, t)
		case i+1 < len(all) && all[i+1].kind == digit:
			grouped = true
		default:
			n.Quo(n, big.NewRat(1000, 1))
		}
	}
	return tokens, grouped
}

func index(tokens []token, kind tokenKind) int {
	return slices.IndexFunc(tokens, func(t token) bool { return t.kind == kind })
}

func countDigits(tokens []token) (n int) {
	for _, t := range tokens {
		if t.kind == digit {
			n++
		}
	}
	return n
}

// cutAtPoint returns the tokens before the decimal point, and those from it on.
func cutAtPoint(tokens []token) (before, after []token) {
	if at := index(tokens, point); at >= 0 {
		return tokens[:at], tokens[at:]
	}
	return tokens, nil
}

// fillDigits puts the digits of a whole number into their places, from the
// right. The first place takes all that are left.
func fillDigits(tokens []token, digits string, grouped bool) string {
	var reversed []string
	written := 0
	write := func(digits string) {
		for i := len(digits) - 1; i >= 0; i-- {
			if grouped && written > 0 && written%3 == 0 {
				reversed = append(reversed, ",")
			}
			reversed = append(reversed, digits[i:i+1])
			written++
		}
	}
	first := index(tokens, digit)
	if first < 0 {
		write(digits)
	}
	for i, t := range slices.Backward(tokens) {
		switch {
		case t.kind != digit:
			reversed = append(reversed, t.text)
		case digits == "":
			write(strings.Trim(t.text, "#?"))
		case i == first:
			write(digits)
		default:
			write(digits[len(digits)-1:])
			digits = digits[:len(digits)-1]
		}
	}
	slices.Reverse(reversed)
	return strings.Join(reversed, "")
}

// fillDecimals puts decimals into their places, from the left.
func fillDecimals(tokens []token, decimals string) string {
	decimals = strings.TrimRight(decimals, "0")
	var b strings.Builder
	for _, t := range tokens {
		switch {
		case t.kind != digit:
			b.WriteString(t.text)
		case decimals == "":
			b.WriteString(strings.Trim(t.text, "#?"))
		default:
			b.WriteString(decimals[:1])
			decimals = decimals[1:]
		}
	}
	return b.String()
}

// showPower divides n by a power of ten, and returns the power as in E+05. It is
// a multiple of the number of places before the point.
func showPower(mantissa []token, e token, tokens []token, n *big.Rat) string {
	before, after := cutAtPoint(mantissa)
	places := max(1, countDigits(before))
	step := new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(places)), nil))
	power := 0
	for one := big.NewRat(1, 1); n.Sign() > 0 && n.Cmp(one) < 0; power -= places {
		n.Mul(n, step)
	}
	for ; ; power += places {
		if whole, _, _ := strings.Cut(n.FloatString(countDigits(after)), "."); len(whole) <= places {
			break
		}
		n.Quo(n, step)
	}
	sign := strings.TrimSuffix(e.text[1:], "-")
	if power < 0 {
		sign, power = "-", -power
	}
	return e.text[:1] + sign + fillDigits(tokens, strconv.Itoa(power), false)
}

// showFraction returns n as in 1 3/4. The tokens are those before and after the
// slash.
func showFraction(above, below []token, n *big.Rat, grouped bool) (string, bool) {
	start, end := len(above), 0
	for start > 0 && above[start-1].kind == digit {
		start--
	}
	var places string
	for ; end < len(below) && (below[end].kind == digit || isDigits(below[end].text)); end++ {
		places += below[end].text
	}
	value, _ := n.Float64()
	if places == "" || len(places) > 4 || value > 1e11 {
		return "", false
	}
	denominator, err := strconv.Atoi(places)
	if err != nil || denominator == 0 {
		denominator = closestDenominator(value, int(math.Pow10(len(places)))-1)
	}
	numerator, whole := int64(math.Round(value*float64(denominator))), ""
	suffix := fillDigits(below[end:], "", false)
	if countDigits(above[:start]) > 0 {
		whole = strconv.FormatInt(numerator/int64(denominator), 10)
		numerator %= int64(denominator)
		if numerator == 0 {
			return strings.TrimRight(fillDigits(above[:start], whole, grouped), " ") + suffix, true
		}
	}
	return fillDigits(above[:start], strings.TrimLeft(whole, "0"), grouped) + strconv.FormatInt(numerator, 10) + "/" + strconv.Itoa(denominator) + suffix, true
}

func closestDenominator(value float64, most int) int {
	best, least := 1, math.Inf(1)
	_, value = math.Modf(value)
	for d := 1; d <= most; d++ {
		if miss := math.Abs(value - math.Round(value*float64(d))/float64(d)); miss < least-1e-12 {
			best, least = d, miss
		}
	}
	return best
}

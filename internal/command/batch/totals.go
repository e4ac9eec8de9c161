package batch

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// This file finds the rows of totals. A name like Total may be that of a company, and a few numbers may add up by chance,
// so neither counts alone.

// totalWords are what spreadsheets and their users call a total.
var totalWords = strings.Fields(`total totals subtotal sum summe gesamt gesamtsumme gesamtergebnis ergebnis zwischensumme somme
	sous-total totaal totale totalt suma soma summa yhteensä razem celkem toplam итого итог всего 合计 总计 合計 総計 總計 합계`)

// besideTotal are the other words of names like Grand Total.
var besideTotal = strings.Fields("grand général general geral общий")

// missingValues are what programs write in place of a number.
var missingValues = strings.Fields("na n/a n.a. nan null none nil inf -inf infinity -infinity ? #n/a #div/0! #value! #ref! #num! #name?")

func isMissing(cell string) bool {
	return isDash(cell) || slices.ContainsFunc(missingValues, func(word string) bool { return strings.EqualFold(word, cell) })
}

// An amount is a number as read with a decimal point, and with a decimal comma. It is only compared: jobs get the text.
type amount [2]float64

var decimalMarks = [2]*strings.Replacer{strings.NewReplacer(",", ""), strings.NewReplacer(".", "", ",", ".")}

var thousandsMarks = [2]string{",", "."}

// parseAmount reads a number as a spreadsheet shows it, like $1,200.50, 1 200,5 or (3).
func parseAmount(cell string) (a amount, ok bool) {
	plain := strings.Map(func(r rune) rune {
		switch {
		case unicode.IsDigit(r) || unicode.IsLetter(r): // Most are, and the search for a sign is slow.
			return r
		case r == '−' || r == '(':
			return '-'
		case unicode.In(r, unicode.Sc, unicode.White_Space) || strings.ContainsRune("%'’)", r):
			return -1
		}
		return r
	}, cell)
	if strings.Trim(plain, "0123456789.,+-eE") != "" {
		return a, false
	}
	for i, marks := range decimalMarks {
		n, err := strconv.ParseFloat(marks.Replace(plain), 64)
		if err != nil || !mayGroup(plain, thousandsMarks[i]) { // Or else 0.1 would equal 0.01.
			n = math.NaN()
		}
		a[i], ok = n, ok || err == nil
	}
	return a, ok
}

func isNumber(cell string) bool {
	_, ok := parseAmount(cell)
	return ok
}

// rounding is the share by which a total may differ from the sum of its terms, which a spreadsheet shows rounded.
const rounding = 0.001

// isNear reports whether a differs from sum by at most that share of it.
func (a amount) isNear(sum amount, share float64) bool {
	isNear := func(a, b float64) bool { return math.Abs(a-b) <= math.Abs(b)*share+1e-9 }
	return isNear(a[0], sum[0]) || isNear(a[1], sum[1])
}

// A summary says what the columns of some rows have.
type summary struct {
	rows    int
	columns []columnSummary
}

type columnSummary struct {
	filled, numbers, texts int // Its cells. A missing value is neither a number nor a text.
	terms                  int // The numbers other than 0.
	sum                    amount
}

func newSummary(width int) *summary { return &summary{columns: make([]columnSummary, width)} }

func (s *summary) add(cells []string) {
	s.rows++
	for i, cell := range cells[:min(len(cells), len(s.columns))] {
		if cell = strings.TrimSpace(cell); cell == "" {
			continue
		}
		column := &s.columns[i]
		column.filled++
		a, ok := parseAmount(cell)
		switch {
		case ok:
			column.numbers++
			column.sum = amount{column.sum[0] + a[0], column.sum[1] + a[1]}
			if a != (amount{}) {
				column.terms++
			}
		case !isMissing(cell):
			column.texts++
		}
	}
}

// A footer is a row, compared with the rows above it.
type footer struct {
	addsUp     bool // Its numbers are the sums of their columns.
	hasTerms   bool // Such a sum is that of several numbers.
	isPrecise  bool // A sum of several numbers has too many digits to be right by chance.
	isOff      bool // A whole number is only near its sum.
	hasText    bool // It has text beside its name, as a job has.
	hasGap     bool // It lacks a cell that all rows above have.
	lacksFirst bool // That is the first cell.
}

func (s *summary) asFooter(cells []string) (f footer) {
	numbers, sums := 0, 0
	for i, cell := range trimmed(cells[:min(len(cells), len(s.columns))]) {
		column := s.columns[i]
		switch a, ok := parseAmount(cell); {
		case cell == "" && column.filled == s.rows:
			f.hasGap, f.lacksFirst = true, f.lacksFirst || i == 0
		case !ok:
			f.hasText = f.hasText || !isMissing(cell) && !isEmpty(cells[:i])
		case column.terms == 1 && a.isNear(column.sum, 0): // Jobs often have a value in common.
			sums++
		case column.terms > 1 && a.isNear(column.sum, rounding):
			sums++
			f.hasTerms = true
			f.isPrecise = f.isPrecise || significantDigits(cell) > 2
			mayBeWhole := mayGroup(cell, ".,")
			f.isOff = f.isOff || mayBeWhole && !a.isNear(column.sum, 0)
		default:
			numbers++
		}
	}
	mayHaveAverages := f.hasTerms && sums >= numbers
	f.addsUp = sums > 0 && numbers == 0
	f.addsUp = f.addsUp || f.isPrecise || mayHaveAverages
	return f
}

// mayGroup reports whether the last of these marks in a number, if it has any, may separate thousands.
func mayGroup(number, marks string) bool {
	mark := strings.LastIndexAny(number, marks)
	after := number[mark+1:]
	return mark < 0 || len(after)-len(strings.TrimLeft(after, "0123456789")) == 3
}

func significantDigits(number string) int {
	digits := strings.FieldsFunc(number, func(r rune) bool { return !unicode.IsDigit(r) })
	return len(strings.Trim(strings.Join(digits, ""), "0"))
}

// namesTotal reports whether the first text of a row has a word like Total, and whether it says nothing else.
func namesTotal(cells []string) (hasWord, isAll bool) {
	i := slices.IndexFunc(cells, func(cell string) bool { return strings.TrimSpace(cell) != "" })
	isAll = true
	for word := range strings.FieldsSeq(strings.ToLower(cells[i])) {
		if word = strings.Trim(word, `:*"`); word == "" {
			continue
		}
		isTotal := slices.Contains(totalWords, word)
		hasWord = hasWord || isTotal
		isAll = isAll && (isTotal || slices.Contains(besideTotal, word))
	}
	return hasWord, hasWord && isAll
}

// withoutTotals leaves out the totals of a table that ends with one, and those of its groups of rows.
func (t *table) withoutTotals(rows []Item) ([]Item, error) {
	last := t.cells(rows[len(rows)-1])
	if hasWord, _ := namesTotal(last); !hasWord && filled(last) == len(last) {
		return rows, nil
	}
	all := newSummary(len(t.first))
	group := all // The rows below the last total.
	jobs := rows[:0]
	var doubt error // About a total of one row. It counts only if the table also has a total of several.
	hasTotal := false
	for i, row := range rows {
		cells, isLast := t.cells(row), i == len(rows)-1
		hasWord, isAll := namesTotal(cells)
		var f footer
		if all.rows > 0 && (hasWord || isLast) {
			if f = group.asFooter(cells); !f.addsUp {
				f = all.asFooter(cells)
			}
		}
		isBareSum := f.addsUp && !f.hasText
		isUnnamedSum := isBareSum && f.hasTerms && f.hasGap
		isLastTotal := isLast && isAll
		isNamedSum := hasWord && isBareSum
		isNoChance := !f.isOff && (f.isPrecise || f.hasGap)
		isSure := f.hasTerms && isNoChance
		mayBeSubtotal := !f.hasTerms && !isLast
		switch {
		case isNamedSum && (isSure || mayBeSubtotal):
			hasTotal = hasTotal || isSure
			if doubt == nil && !isSure {
				doubt = errMayBeTotal(row)
			}
			t.leaveOut(row, "row of totals")
			group = newSummary(len(t.first))
			continue
		case isNamedSum, isLastTotal && f.addsUp, isUnnamedSum && (f.lacksFirst || f.isPrecise):
			return nil, errMayBeTotal(row)
		case isLastTotal && f.hasGap && !f.hasText:
			return nil, errAmbiguous(row, hintAllRows, "this may be a row of totals, because it is named so and lacks a cell that all others have")
		}
		all.add(cells)
		if group != all {
			group.add(cells)
		}
		jobs = append(jobs, row)
	}
	if doubt != nil && !hasTotal {
		return nil, doubt
	}
	return jobs, nil
}

func errMayBeTotal(row Item) error {
	return errAmbiguous(row, hintAllRows, "this may be a row of totals, because it has the sum of the rows above")
}

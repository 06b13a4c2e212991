// Package nearest finds the name that was probably meant by one that does not exist.
//
// Here lives the distance between two words; here never lives what a name stands for.
//
// Invariant: a word with more mistakes than a third of its letters is another word, and none is suggested for it.
package nearest

import "strings"

// Name is the name that was probably meant by word, or "".
func Name(word string, names []string) string {
	best, least := "", 100
	for _, name := range names {
		if len(word) > 2*len(name)+1 {
			continue // too long to be near, and costly to compare
		}
		d := distance(word, name)
		if len(word) > 1 && strings.HasPrefix(name, word) {
			d = 1
		}
		if d < least && d <= max(1, len(name)/3) { // with more mistakes it is another word
			best, least = name, d
		}
	}
	return best
}

// distance is the number of letters to insert, delete, replace, or swap with the next, to make b out of a.
func distance(a, b string) int {
	rows := make([][]int, len(a)+1)
	for i := range rows {
		rows[i] = make([]int, len(b)+1)
		rows[i][0] = i
	}
	for j := range rows[0] {
		rows[0][j] = j
	}
	for i := 1; i <= len(a); i++ {
		for j := 1; j <= len(b); j++ {
			d := rows[i-1][j-1]
			if a[i-1] != b[j-1] {
				d++
			}
			d = min(d, rows[i-1][j]+1, rows[i][j-1]+1)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				d = min(d, rows[i-2][j-2]+1)
			}
			rows[i][j] = d
		}
	}
	return rows[len(a)][len(b)]
}

// Package collation orders text as a database of the locale en_US.UTF-8 does on Linux.
//
// Such an order has levels: first the letters and digits count, without their accents and
// their case, then the accents, then the case, small letters first. Punctuation counts only
// between texts that are equal so far, by the code of the characters.
//
// golang.org/x/text/collate follows CLDR, which places punctuation differently from the C library.
// So ASCII is compared here (compare.go); other letters are golang.org/x/text/collate's. Indexes
// hold sort keys (key.go). The order of ICU collations is in icu.go. A Collation (collation.go)
// says which order applies to a column or an expression.
package collation

package migration

import "fmt"

// The limits of one call of Read.
const (
	// maxFileBytes is for all files together. Their text, and the rows that it makes, stay in memory.
	maxFileBytes = 512 << 20
	// maxGeneratedBytes is for what templates, placeholders and the repeated use of a file add.
	maxGeneratedBytes = 16 << 20
	// An application has a few profiles, and its variables refer to each other over two or three steps.
	maxSpringProfiles, maxVariableDepth = 100, 8
	// A configuration is written by hand, or lists migrations at about 150 bytes each.
	maxConfigBytes = 1 << 20
	maxConfigDepth = 100
	// Real projects nest two or three levels of includes.
	maxIncludeDepth = 16
	maxIncludes     = 10_000
	// maxTemplateActions is for one file, and bounds the recursion of the template's parser.
	maxTemplateActions = 10_000
	maxTemplateSteps   = 100_000
	// maxLinks ends the cycles of symbolic links that folder.repeats can't see, such as those with
	// absolute targets. maxLinkedFolders ends links that fan out.
	maxLinks         = 4
	maxLinkedFolders = 10_000
)

// usage is how much of the limits has been used.
type usage struct {
	fileBytes                                              int64
	generatedBytes, includes, templateSteps, linkedFolders int
}

// generate accounts for text that isn't in the files.
func (u *usage) generate(bytes int) error {
	if u.generatedBytes += bytes; u.generatedBytes > maxGeneratedBytes {
		return fmt.Errorf("templates, placeholders and repeated files make more than %d MB of text", maxGeneratedBytes>>20)
	}
	return nil
}

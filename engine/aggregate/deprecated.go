package aggregate

// PartRaw is the former name of [PartVerbatim].
//
// Deprecated: Use [PartVerbatim].
const PartRaw = PartVerbatim

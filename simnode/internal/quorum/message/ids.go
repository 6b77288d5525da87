package message

// StorageID numbers a storage node of the volume, from 1 to 6. The zero value
// means no storage node.
type StorageID uint8

// Epoch numbers either the reign of a head (storage epoch) or the membership
// (config epoch). The zero value is before the first.
type Epoch uint32

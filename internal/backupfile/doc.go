// Package backupfile reads and writes the framing of a backup. It knows nothing of the semaphores inside, so semctl can
// verify and describe the backup of any server version. Package fsm encodes and decodes the items.
//
// A backup is a sequence of small chunks. Each can be verified alone, and travels in one SEM.RESTORE command and one
// log entry. Numbers are little-endian:
//
//	file    "semserver backup\n" | format u8 | for each chunk: size u32 | chunk
//	chunk   kind u8 | index u32 | checksum of the previous chunk u32 | payload | CRC-32C u32
//
// The payload of the first and the last chunk is the [Summary]. The chunks between them hold whole items. The
// checksums form a chain, which reveals a chunk that is missing, out of order, or from another backup.
package backupfile

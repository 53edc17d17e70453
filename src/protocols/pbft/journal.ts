// A PBFT replica's state on disk. The log has one entry per slot, then a trailer with everything else that must
// survive a crash. Each write replaces the trailer, so the slots and their certificate change together.
//
// `hardState.term` is the view. `hardState.vote` is the certificate's view. Installing a snapshot beyond the end of
// the log discards the trailer, and `vote` then shows which certificate was lost.
import { byteStringFromBytes, bytesFromByteString } from '../../core/base/bytes.ts'
import { encodeConfiguration } from '../raft/configuration.ts'
import type { Configuration, Entry, RestoredState, SnapshotMeta } from '../raft/types.ts'
import { decode, encode, optional, record, uint, type ValueOf } from '../../core/contracts/binary-format.ts'
import {
  attestationsFormat,
  maxAttestations,
  certificateFormat,
  type Digest,
  nothingPrepared,
  type Operation,
  operationFormat,
  type Position,
  votesFormat,
  token,
} from './messages.ts'
import { chain, digestOf, type LogStart, type Slot, SlotLog } from './slot-log.ts'

const trailerFormat = record({
  lastDigest: token,
  /** Absent if the certificate was lost, until the replica has a new one. */
  prepared: optional(certificateFormat),
  suspicions: votesFormat,
  /** It may lag, since it never causes a write by itself. */
  executed: uint,
  snapshots: attestationsFormat,
})
export type Trailer = ValueOf<typeof trailerFormat>

export interface Recovered extends Omit<Trailer, 'lastDigest'> {
  readonly log: SlotLog
  readonly view: number
  readonly preparedView: number
}

/** The entries for one write: `slots`, which end the log at `lastIndex`, and then the trailer. */
export function entriesOf(
  slots: readonly Slot[],
  lastIndex: number,
  term: number,
  trailer: Trailer,
): Entry[] {
  const entries = slots.map(({ index, operation }): Entry => {
    const { view, kind, data, client } = operation
    if (kind === 'command' && client === undefined) return { index, term: view, kind, data }
    return { index, term: view, kind: 'empty', data: encode(operationFormat, operation) }
  })
  entries.push({ index: lastIndex + 1, term, kind: 'empty', data: encode(trailerFormat, trailer) })
  return entries
}

/** Rebuilds a replica's state from the disk. Throws `corrupt` if the log was not written by PBFT. */
export function recover({ hardState, snapshot, snapshotDigest, entries }: RestoredState): Recovered {
  const log = new SlotLog(snapshot === undefined ? { index: 0, term: 0, digest: '' } : startOf(snapshot))
  const { start } = log
  const trailer = trailerOf(entries)
  const slots = chain(
    start,
    entries
      .slice(0, -1)
      .filter(({ index }) => index > start.index)
      .map(operationOf),
  )
  // The replica may have stopped between receiving a snapshot and dropping the slots that do not follow it.
  if (slots.at(-1)?.digest === trailer?.lastDigest) log.append(slots)
  const isNew = trailer === undefined && start.digest === ''
  const preparedView = isNew ? 0 : hardState.vote
  const snapshots = trailer?.snapshots ?? []
  return {
    log,
    view: Math.max(hardState.term, isNew ? log.lastTerm + 1 : log.lastTerm),
    prepared: preparedView === 0 ? nothingPrepared : trailer?.prepared,
    preparedView,
    suspicions: trailer?.suspicions ?? [],
    executed: Math.max(start.index, Math.min(trailer?.executed ?? 0, log.last.index)),
    snapshots:
      snapshot && snapshotDigest ? withAttestation(snapshots, attest(snapshot, snapshotDigest)) : snapshots,
  }
}

/** Decodes the trailer of a log or of one write. Throws `corrupt`. */
export function trailerOf(entries: readonly Entry[]): Trailer | undefined {
  const last = entries.at(-1)
  return last && decode(trailerFormat, last.data, "the last entry of PBFT's log")
}

/** The log's start after a snapshot. The digest is empty if the group was created from that snapshot. */
export function startOf({ index, term, configuration }: SnapshotMeta): LogStart {
  return { index, term, digest: byteStringFromBytes(Buffer.from(configuration.historyDigest ?? '', 'hex')) }
}

/** The configuration for a snapshot of the log that ends with `digest`. */
export function withHistory(configuration: Configuration, digest: Digest): Configuration {
  return { ...configuration, historyDigest: Buffer.from(bytesFromByteString(digest)).toString('hex') }
}

export function attest({ index, term, configuration }: SnapshotMeta, contentDigest: Uint8Array): Position {
  const description = [Buffer.from(`${index} ${term}`), encodeConfiguration(configuration), contentDigest]
  return { index, digest: digestOf(Buffer.concat(description)) }
}

/** Adds a snapshot's attestation, and keeps the newest few, oldest first. */
export function withAttestation(snapshots: readonly Position[], added: Position): Position[] {
  return [...snapshots.filter(({ index }) => index !== added.index), added]
    .sort((a, b) => a.index - b.index)
    .slice(-maxAttestations)
}

export function operationOf({ term, kind, data }: Entry): Operation {
  if (kind === 'command') return { view: term, kind, data, client: undefined }
  return decode(operationFormat, data, "an entry of PBFT's log")
}

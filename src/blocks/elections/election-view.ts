import { bytesFromText, type ByteString, prefixRange, type KeySpan } from '../../core/base/bytes.ts'
import { objectFromBytes, jsonBytes } from '../../core/base/json-bytes.ts'
import type { Compare, KeyValue, Operation } from '../../core/contracts/store.ts'
import { deleteKey } from '../../core/block/key-operations.ts'
import type { Candidate, Leader } from './election-types.ts'
import { keySegment, nameOfSegment } from '../../core/block/names.ts'
import { byCreation } from '../../core/block/range-pages.ts'

/**
 * The store keys of an election. Each is attached to the lease of the candidate that it names.
 * - `.../leader`: the leader. The key is created again for each leader, so its create revision serves as the
 *   term.
 * - `.../heir`: the successor that the last leader chose. While it exists, no other candidate can become
 *   leader.
 * - `.../candidates/ID`: the waiting candidates, ordered by create revision.
 */
export interface ElectionKeys {
  readonly range: KeySpan
  readonly leader: ByteString
  readonly heir: ByteString
  /** Returns the store key of a candidate. */
  candidate(id: string): ByteString
}

export interface ElectionEntry {
  readonly candidate: string
  readonly value: string
  /** When the campaign began, or for the leader when it was elected, in Unix milliseconds. */
  readonly atMs: number
}

/** The keys of one election at one revision. */
export interface ElectionView {
  readonly leader: KeyValue | undefined
  readonly heir: KeyValue | undefined
  /** The waiting candidates, in order of arrival. */
  readonly candidates: readonly KeyValue[]
}

export function electionKeys(name: string): ElectionKeys {
  const prefix = `/althing/elections/${keySegment('name', name)}/`
  return {
    range: prefixRange(prefix),
    leader: `${prefix}leader`,
    heir: `${prefix}heir`,
    candidate: (id) => `${prefix}candidates/${keySegment('candidate', id)}`,
  }
}

export function electionView(keys: ElectionKeys, kvs: ReadonlyMap<ByteString, KeyValue>): ElectionView {
  const candidatesPrefix = `${keys.range.key}candidates/`
  return {
    leader: kvs.get(keys.leader),
    heir: kvs.get(keys.heir),
    candidates: byCreation([...kvs.values()].filter((kv) => kv.key.startsWith(candidatesPrefix))),
  }
}

/** Whether nobody leads, and the candidate with this key is next. */
export function isTurnOf(view: ElectionView, own: KeyValue): boolean {
  if (view.leader !== undefined) return false
  if (view.heir !== undefined) return view.heir.lease === own.lease
  return view.candidates[0]?.key === own.key
}

/** The transaction that makes a candidate the leader, if nobody leads and the candidate's key still exists. */
export function becomeLeaderTxn(
  keys: ElectionKeys,
  view: ElectionView,
  own: KeyValue,
  entry: ElectionEntry,
): { readonly compare: readonly Compare[]; readonly then: readonly Operation[] } {
  const heirRevision = view.heir?.createRevision ?? 0
  const put: Operation = { op: 'put', key: keys.leader, value: jsonBytes(entry), lease: own.lease }
  return {
    compare: [
      { target: 'createRevision', key: keys.leader, op: '=', value: 0 },
      { target: 'createRevision', key: keys.heir, op: '=', value: heirRevision },
      { target: 'createRevision', key: own.key, op: '=', value: own.createRevision },
    ],
    then: [put, { op: 'delete', key: own.key }, ...(heirRevision === 0 ? [] : [deleteKey(keys.heir)])],
  }
}

/** The transaction that ends a leadership and names its successor. Apply it under the leader's fence. */
export function nameHeir(
  keys: ElectionKeys,
  candidate: KeyValue & { readonly id: string },
): { readonly compare: readonly Compare[]; readonly then: readonly Operation[] } {
  return {
    compare: [{ target: 'createRevision', key: candidate.key, op: '=', value: candidate.createRevision }],
    then: [
      { op: 'put', key: keys.heir, value: bytesFromText(candidate.id), lease: candidate.lease },
      deleteKey(keys.leader),
    ],
  }
}

/** Returns `undefined` if there is no leader, or if its value is malformed. */
export function leaderOf(kv: KeyValue | undefined): Leader | undefined {
  if (kv === undefined) return undefined
  const entry = decodeElectionEntry(kv.value)
  if (entry === undefined) return undefined
  const { candidate, value, atMs } = entry
  return { term: kv.createRevision, candidate, value, electedAtMs: atMs }
}

export function candidateOf(keys: ElectionKeys, kv: KeyValue, heir: KeyValue | undefined): Candidate {
  const id = nameOfSegment(kv.key.slice(`${keys.range.key}candidates/`.length))
  return {
    candidate: id,
    since: decodeElectionEntry(kv.value)?.atMs ?? 0,
    isHeir: heir !== undefined && heir.lease === kv.lease,
  }
}

function decodeElectionEntry(value: Uint8Array): ElectionEntry | undefined {
  const entry = objectFromBytes<ElectionEntry>(value)
  const isEntry = typeof entry?.candidate === 'string' && typeof entry.value === 'string'
  return isEntry ? { candidate: entry.candidate, value: entry.value, atMs: Number(entry.atMs) } : undefined
}

import { byteStringFromText } from '../../../core/base/bytes.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { Compare, TxnReply } from '../../../core/contracts/store.ts'

/** The condition of an HTTP write on its key's revision. */
export interface Precondition {
  readonly compare: readonly Compare[]
  /** Whether a header gave it. A mismatch then has status 412, as HTTP requires, and otherwise 409. */
  readonly isHeader: boolean
  readonly expected: string
}

const etag = /^"(\d{1,16})"$/

/** Parses `ifRevision`, `If-Match` or `If-None-Match`. At most one may be given. Throws `invalid-argument`. */
export function preconditionOf(key: string, ifRevision: number | undefined, headers: Headers): Precondition {
  const ifMatch = headers.get('if-match')
  const ifNoneMatch = headers.get('if-none-match')
  const given = [ifRevision, ifMatch ?? undefined, ifNoneMatch ?? undefined].filter(
    (each) => each !== undefined,
  )
  if (given.length > 1)
    throw invalidArgument('ifRevision', given, 'given once: as ifRevision, If-Match or If-None-Match')
  if (ifRevision !== undefined) return revisionIs(key, ifRevision, false)
  if (ifNoneMatch !== null) {
    if (ifNoneMatch !== '*') throw invalidArgument('If-None-Match', ifNoneMatch, '*')
    return revisionIs(key, 0, true)
  }
  if (ifMatch !== null) return matches(key, ifMatch)
  return { compare: [], isHeader: false, expected: '' }
}

function matches(key: string, ifMatch: string): Precondition {
  if (ifMatch === '*') {
    return {
      compare: [{ target: 'createRevision', key: byteStringFromText(key), op: '>', value: 0 }],
      isHeader: true,
      expected: 'that it exists',
    }
  }
  const revision = etag.exec(ifMatch)?.[1]
  if (revision === undefined)
    throw invalidArgument('If-Match', ifMatch, '"REVISION" (the ETag of the item) or *')
  return revisionIs(key, Number(revision), true)
}

function revisionIs(key: string, revision: number, isHeader: boolean): Precondition {
  return {
    compare: [{ target: 'modRevision', key: byteStringFromText(key), op: '=', value: revision }],
    isHeader,
    expected: revision === 0 ? 'that it did not exist yet' : `that its revision was still ${revision}`,
  }
}

/** Throws `conflict` when the condition did not hold. */
export function assertPrecondition(precondition: Precondition, reply: TxnReply, key: string): void {
  if (reply.succeeded) return
  throw refusal('conflict', `${key} was not changed: the write required ${precondition.expected}`, {
    key,
    ...(precondition.isHeader ? { httpStatus: 412 } : {}),
  })
}

import { AlthingError } from '../../core/contracts/errors.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { bodyOf, type DeadHeader, type DoneHeader, headerOf, jsonIn } from './job-record.ts'
import type { QueueKeys } from './queue-keys.ts'

/** What the handler returned. Throws `failed` when the job is dead, and `not-found` when nothing is known of it any more. */
export function resultIn(name: string, keys: QueueKeys, end: KeyValue | undefined): unknown {
  if (end === undefined)
    throw new AlthingError(
      'not-found',
      `nothing is known of job ${name}: it has not been there, or ended too long ago`,
    )
  const { key, value } = end
  if (keys.partsOf(key)[0] === 'done') {
    if (headerOf<DoneHeader>(value).status === 'completed') return jsonIn(bodyOf(value))
    throw new AlthingError('aborted', `job ${name} was cancelled`, { outcome: 'none' })
  }
  const { reason, message, attempts } = headerOf<DeadHeader>(value)
  throw new AlthingError('failed', `job ${name} failed: ${message}`, { details: { reason, attempts } })
}

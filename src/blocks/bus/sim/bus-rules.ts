// The invariants that the simulation of the bus checks.
import { prefixRange } from '../../../core/base/bytes.ts'
import { eventKey } from '../../../core/model/key-span.ts'
import { exchangesPrefix } from '../bus-keys.ts'
import { exchangeIn } from '../exchange-record.ts'
import type { Binding } from '../routes.ts'
import { headerOf, type JobHeader } from '../../queues/job-record.ts'
import { queuesPrefix } from '../../queues/queue-keys.ts'
import { isInRange } from '../../../testing/checkers/event-log.ts'
import type { CommittedLog } from '../../../testing/invariants/committed-log.ts'
import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'

const invariant = 'bus-rules'

/** A message as one subscriber received it. */
export interface Heard {
  readonly subscriber: string
  readonly pattern: string
  readonly subject: string
  /** Identifies the message. */
  readonly message: string
}

/** No subscriber receives a message twice, or one that does not match its pattern. */
export function checkHeard(heard: readonly Heard[]): InvariantViolation | undefined {
  const seen = new Set<string>()
  return firstViolation(invariant, heard, ({ subscriber, pattern, subject, message }) => {
    const name = `${subscriber} ${message}`
    if (seen.has(name)) return `${subscriber} received message ${message} twice`
    seen.add(name)
    if (fitsPattern(pattern, subject)) return undefined
    return `${subscriber} received a message for ${subject}, but subscribed to ${pattern}`
  })
}

// Checks that each message is in exactly the queues that were bound to its subject at that revision. All jobs in the
// log must come from this one topic exchange.
export function checkExchange(log: CommittedLog, name: string): InvariantViolation | undefined {
  let bindings: readonly Binding[] = []
  return firstViolation(invariant, log.commands, ({ change }) => {
    const queues: string[] = []
    let subject = ''
    for (const event of change?.events ?? []) {
      const key = eventKey(event)
      if (isInRange(prefixRange(exchangesPrefix), key))
        bindings = exchangeIn(event.type === 'put' ? event.kv : undefined, name)?.bindings ?? []
      const [, queue, kind] = key.slice(queuesPrefix.length - 1).split('/')
      if (event.type !== 'put' || !key.startsWith(queuesPrefix) || kind !== 'inbox') continue
      queues.push(queue as string)
      subject = headerOf<JobHeader>(event.kv.value).subject ?? ''
    }
    if (queues.length === 0) return undefined
    const bound = bindings
      .filter(({ rule }) => fitsPattern(rule as string, subject))
      .map((each) => each.queue)
    const wanted = [...new Set(bound)].toSorted().join(', ')
    const found = queues.toSorted().join(', ')
    if (found === wanted) return undefined
    return `a message to ${subject} is in the queues ${found}, but its bindings route it to ${wanted}`
  })
}

/** A plain reference implementation of matching, to compare `SubjectTree` with. */
export function fitsPattern(pattern: string, subject: string): boolean {
  const words = subject.split('.')
  const parts = pattern.split('.')
  const endsWithRest = parts.at(-1) === '>'
  const fixedParts = endsWithRest ? parts.slice(0, -1) : parts
  const hasLength = endsWithRest ? words.length > fixedParts.length : words.length === fixedParts.length
  return hasLength && fixedParts.every((part, i) => part === '*' || part === words[i])
}

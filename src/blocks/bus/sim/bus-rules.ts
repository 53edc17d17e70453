import { prefixRange } from '../../../core/base/bytes.ts'
import { exchangesPrefix } from '../bus-keys.ts'
import { exchangeIn } from '../exchange-record.ts'
import type { Binding } from '../routes.ts'
import { headerOf, type JobHeader } from '../../queues/job-record.ts'
import { queuesPrefix } from '../../queues/queue-keys.ts'
import { isInRange } from '../../../testing/checkers/event-log.ts'
import type { CommittedLog } from '../../../testing/invariants/committed-log.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'

/** A message as one subscriber was given it. */
export interface Heard {
  readonly subscriber: string
  readonly pattern: string
  readonly subject: string
  /** Of this message alone. */
  readonly message: string
}

/** No subscriber is given a message twice, nor one that its pattern does not fit. */
export function checkHeard(heard: readonly Heard[]): InvariantViolation | undefined {
  const seen = new Set<string>()
  for (const { subscriber, pattern, subject, message } of heard) {
    const name = `${subscriber} ${message}`
    if (seen.has(name)) return violated(`${subscriber} received message ${message} twice`)
    seen.add(name)
    if (!fitsPattern(pattern, subject))
      return violated(`${subscriber} received a message for ${subject}, but subscribed to ${pattern}`)
  }
  return undefined
}

/** Of a topic exchange to which alone jobs are owed: each message is in all queues that were bound to its subject at that revision, and in no other. */
export function checkExchange(log: CommittedLog, name: string): InvariantViolation | undefined {
  let bindings: readonly Binding[] = []
  for (const { change } of log.commands) {
    const queues: string[] = []
    let subject = ''
    for (const event of change?.events ?? []) {
      const key = event.type === 'put' ? event.kv.key : event.key
      if (isInRange(prefixRange(exchangesPrefix), key))
        bindings = exchangeIn(event.type === 'put' ? event.kv : undefined, name)?.bindings ?? []
      const [, queue, kind] = key.slice(queuesPrefix.length - 1).split('/')
      if (event.type !== 'put' || !key.startsWith(queuesPrefix) || kind !== 'inbox') continue
      queues.push(queue as string)
      subject = headerOf<JobHeader>(event.kv.value).subject ?? ''
    }
    if (queues.length === 0) continue
    const bound = bindings
      .filter(({ rule }) => fitsPattern(rule as string, subject))
      .map((each) => each.queue)
    const wanted = [...new Set(bound)].toSorted().join(', ')
    const found = queues.toSorted().join(', ')
    if (found !== wanted)
      return violated(
        `a message to ${subject} is in the queues ${found}, but its bindings route it to ${wanted}`,
      )
  }
  return undefined
}

/** Word by word, as one would say it: to compare with what is faster. */
export function fitsPattern(pattern: string, subject: string): boolean {
  const words = subject.split('.')
  const parts = pattern.split('.')
  const isOpen = parts.at(-1) === '>'
  const own = isOpen ? parts.slice(0, -1) : parts
  const hasLength = isOpen ? words.length > own.length : words.length === own.length
  return hasLength && own.every((part, i) => part === '*' || part === words[i])
}

function violated(message: string): InvariantViolation {
  return new InvariantViolation('bus-rules', message)
}

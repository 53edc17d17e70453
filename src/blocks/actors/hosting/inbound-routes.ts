// Tells and due timers become requests to their actor. Its commit deletes their key.
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import { reportFailure } from '../../../core/contracts/background-failure.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import { parseTraceparent } from '../../../core/contracts/trace-context.ts'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import type { MailRecord } from '../actor-keys.ts'
import { type ActorParts, builtIn, type Request } from '../actor-parts.ts'
import type { Firing } from './built-in-methods.ts'
import { isCancellation } from './method-errors.ts'
import type { Delivery, Route } from './postman.ts'
import type { Stage } from './stage.ts'

export function tellRoute(parts: ActorParts, stage: Stage): Route {
  return {
    tray: 'mail',
    letterOf(kv) {
      const record = objectFromBytes<MailRecord>(kv.value) ?? {}
      const { id, method, input, from = '', isTimer = false } = record
      if (typeof id !== 'string' || typeof method !== 'string') return undefined
      const isRetried = (error: unknown): boolean =>
        (isTimer || (!parts.kind.hasPlainTells && parts.kind.retry.keeps(error))) && !isCancellation(error)
      const deliver = (delivery: Delivery): void =>
        stage.deliver(requestOf(parts, kv.key, record as MailRecord, delivery, isRetried), delivery.partition)
      return { kv, actor: id, flow: from, type: isTimer ? 'timer' : 'tell', target: method, input, deliver }
    },
  }
}

export function timerRoute(parts: ActorParts, stage: Stage): Route {
  return {
    tray: 'due',
    letterOf(kv) {
      const { id } = objectFromBytes<MailRecord>(kv.value) ?? {}
      if (typeof id !== 'string') return undefined
      const firing: Firing = {}
      const run = (method: string, delivery: Delivery): void => {
        const request = requestOf(
          parts,
          kv.key,
          { id, method, input: firing, isTimer: true },
          delivery,
          () => true,
        )
        if (delivery.partition.isOpen) stage.deliver(request, delivery.partition)
        else stage.deliverLate(request)
      }
      const deliver = (delivery: Delivery): void => {
        const failed = (error: unknown): void => {
          const method = firing.timer?.method
          firing.error = error
          if (method === undefined) delivery.failed(error)
          else if (stage.movesFor(delivery.partition, method)) delivery.later()
          else run(builtIn.timerFailed, delivery)
        }
        run(builtIn.fireTimer, { ...delivery, failed })
      }
      return { kv, actor: id, flow: '', type: 'timer', target: '*', input: undefined, deliver }
    },
  }
}

function requestOf(
  { world, kind }: ActorParts,
  mailKey: string,
  record: MailRecord,
  delivery: Delivery,
  isRetried: (error: unknown) => boolean,
): Request {
  const { id, method, input, hops, traceparent, isTimer } = record
  const name = isTimer === true ? 'althing.actors.timer' : 'althing.actors.tell'
  const remote = parseTraceparent(traceparent)
  let hasStarted = false
  return {
    id,
    method,
    input,
    key: undefined,
    isRepeat: false,
    mailKey,
    hops,
    isRetried,
    get deadlineMs() {
      return delivery.isWithdrawn() ? 0 : Infinity
    },
    serial: () => mailKey,
    around(work, context) {
      hasStarted = true
      return context(() => traceOperation({ name, subject: kind.name, kind: 'consumer', remote }, work))
    },
    succeed: delivery.done,
    fail(error) {
      const fields = { actors: kind.name, id, method, hint: 'set retry.onThrow to retry such tells' }
      if (!isCancellation(error))
        logUserError(
          world,
          'warn',
          'an actor method called by tell() threw; it will not be retried',
          error,
          fields,
        )
      delivery.done()
    },
    refuse(error) {
      // A busy host says nothing about the message, so it costs no attempt.
      const isFree = isAlthingError(error, 'overloaded') || (kind.hasPlainTells && isTimer !== true)
      if (hasStarted || !isFree) return delivery.failed(error)
      reportFailure(world, 'could not deliver a message to an actor; retrying', error, { actors: kind.name })
      delivery.later()
    },
    again: delivery.later,
  }
}

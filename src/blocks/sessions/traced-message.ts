import { type TraceContext, traceContextIn } from '../../core/contracts/trace-context.ts'
import { currentTrace, isTraced, samples, traceOperation } from '../../core/contracts/tracing.ts'
import type { AcceptOptions } from './session-types.ts'

/** Where the request that opens a connection stands in its trace: as its headers say, else as this process knows. */
export function openerOf(request: AcceptOptions['request']): TraceContext | undefined {
  return (request === undefined ? undefined : traceContextIn(request.headers)) ?? currentTrace()
}

export interface SessionMessage {
  /** Name of the sessions. */
  readonly name: string
  readonly session: string
  readonly number: number
  readonly opener: TraceContext | undefined
}

/** A connection may last for days: each message begins a trace of its own, with a link to the request that opened the connection. */
export function receiveTraced(message: SessionMessage, receive: () => unknown): unknown {
  const isSampled = samples()
  if (!isSampled && !isTraced()) return receive()
  const { name, session, number, opener } = message
  return traceOperation(
    {
      name: `receive ${name}`,
      subject: name,
      kind: 'consumer',
      isSampled,
      links: opener === undefined ? [] : [opener],
      attributes: {
        'network.protocol.name': 'websocket',
        'session.id': session,
        'messaging.message.id': `${session}/${number}`,
      },
    },
    receive,
  )
}

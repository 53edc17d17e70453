import { type TraceContext, traceContextIn } from '../../core/contracts/trace-context.ts'
import { currentTrace, isTraced, samples, traceOperation } from '../../core/contracts/tracing.ts'
import type { AcceptOptions } from './session-types.ts'

/** Returns the trace context of the request that opens a connection: from its headers, or else the current one. */
export function openerOf(request: AcceptOptions['request']): TraceContext | undefined {
  return (request === undefined ? undefined : traceContextIn(request.headers)) ?? currentTrace()
}

export interface SessionMessage {
  /** The name that the sessions were opened with. */
  readonly name: string
  readonly session: string
  readonly number: number
  readonly opener: TraceContext | undefined
}

/** Runs `receive` in a new trace that links to the opening request, since a connection may last for days. */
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

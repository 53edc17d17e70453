import { AlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { NatsConnection, NatsStatus } from './nats-library.ts'

/**
 * Rejects with `permission-denied` where the user may not answer the flow control of a stream. The server asks for an answer every few megabytes, and sends no more without one.
 */
export async function checkFlowControl(
  world: World,
  connection: NatsConnection,
  stream: string,
): Promise<void> {
  let refusal: AlthingError | undefined
  let isOver = false
  const listen = async (): Promise<void> => {
    for await (const status of connection.status()) {
      if (isOver) return
      refusal ??= refusedFlowControl(status, stream)
    }
  }
  void listen()
  try {
    // Nobody listens there. A refusal comes before the answer to the flush.
    connection.publish(`$JS.FC.${stream}.rights`)
    await connection.flush()
    // The status is told by way of a queue.
    await new Promise<void>((resolve) => world.timers.immediate(resolve))
  } finally {
    isOver = true
  }
  if (refusal !== undefined) throw refusal
}

/** The error that a status tells, where it is the refusal of an answer to the flow control of `stream`. */
export function refusedFlowControl({ type, error }: NatsStatus, stream: string): AlthingError | undefined {
  const [root, kind, ...rest] = error?.subject?.split('.') ?? []
  if (type !== 'error' || root !== '$JS' || kind !== 'FC' || !rest.includes(stream)) return undefined
  return new AlthingError(
    'permission-denied',
    `the NATS user may not publish on '$JS.FC.>': without this permission, NATS stops delivering the stream ${stream} after a few megabytes`,
    { outcome: 'none', cause: error, details: { subject: '$JS.FC.>', stream } },
  )
}

import { AlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { NatsConnection, NatsStatus } from './nats-library.ts'

/** Rejects with `permission-denied` if the user may not answer a stream's flow control, without which it stalls. */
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
    // Nobody listens on this subject. A refusal arrives before the answer to the flush.
    connection.publish(`$JS.FC.${stream}.rights`)
    await connection.flush()
    // The library delivers the status through a queue, so wait a turn.
    await new Promise<void>((resolve) => world.timers.immediate(resolve))
  } finally {
    isOver = true
  }
  if (refusal !== undefined) throw refusal
}

/** Returns an error if this status reports that a flow-control answer for `stream` was refused. */
export function refusedFlowControl({ type, error }: NatsStatus, stream: string): AlthingError | undefined {
  const [root, kind, ...rest] = error?.subject?.split('.') ?? []
  if (type !== 'error' || root !== '$JS' || kind !== 'FC' || !rest.includes(stream)) return undefined
  return new AlthingError(
    'permission-denied',
    `the NATS user may not publish on '$JS.FC.>': without this permission, NATS stops delivering the stream ${stream} after a few megabytes`,
    { outcome: 'none', cause: error, details: { subject: '$JS.FC.>', stream } },
  )
}

import { atNode, type ClientContext, type ClientProgram } from './client-process.ts'
import { attempt, think } from '../../../testing/store-simulation/client-calls.ts'

const callTimeoutMs = 1_000

/** A client that transfers the leadership now and then, which changes the leader without an election timeout. */
export const runOperator: ClientProgram = async (context) => {
  const { transferMsMean } = context.configuration
  while (!context.isStopping()) {
    await attempt(context, () => handOver(context))
    await think(context, transferMsMean)
  }
}

async function handOver(context: ClientContext): Promise<void> {
  const { random, endpoints } = context
  const { leader } = await atNode(context, random.pick(endpoints), callTimeoutMs, (client) => client.status())
  const address = endpoints[leader - 1]
  const others = endpoints.map((_, i) => i + 1).filter((id) => id !== leader)
  if (address === undefined) return
  await atNode(context, address, callTimeoutMs, (client) => client.transferLeadership(random.pick(others)))
}

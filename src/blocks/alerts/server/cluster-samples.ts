import { z } from 'zod'
import { checkedDocument } from '../../../core/block/checked-document.ts'
import type { OperatorCall, Plain } from '../../../cluster/operating/operator-calls.ts'
import type { MemberClients } from '../../../server/http/cluster/member-clients.ts'
import type { Sample } from '../../../core/metrics/metric-table.ts'

type ReadSamples = (names: readonly string[]) => Promise<readonly Sample[]>

const call = 'metrics.samples'
const namesSchema = z.array(z.string().max(256)).max(2_000)

/** The call through which other nodes read this node's metrics. */
export function sampleCalls(readLocal: ReadSamples): Readonly<Record<string, OperatorCall>> {
  return {
    [call]: async (argument) =>
      (await readLocal(checkedDocument('names', namesSchema, argument))) as unknown as Plain,
  }
}

/** Collects metrics from all nodes for the alert rules. As in Prometheus, `up` is 0 for a node that does not answer. */
export async function samplesOfAll(
  { ownId, members, here: readLocal }: Readonly<{ ownId: number; members: MemberClients; here: ReadSamples }>,
  names: readonly string[],
): Promise<readonly Sample[]> {
  const all = members.members.map(async (member) => {
    const labels = { job: 'althing', instance: member.address, node: String(member.id) }
    const up = (value: number): Sample => ({ name: 'up', labels, value })
    if (member.id === ownId) return [up(1), ...(await readLocal(names))]
    try {
      const answer = await members.call(member, (client) => client.operate(call, names))
      return [up(1), ...(answer as unknown as readonly Sample[])]
    } catch {
      return [up(0)]
    }
  })
  return (await Promise.all(all)).flat()
}

import { AlthingError, asAlthingError } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { NodeClient } from '../../../cluster/client/node-client.ts'
import { withNode } from '../../../cli/open-node.ts'
import { type MemberAnswer, timedStatus } from '../../../server/diagnosis/member-answer.ts'
import { isRefusal } from '../../../cli/refusal.ts'
import { addressesOf } from '../../../cli/target.ts'

const answerTimeoutMs = 1_500

// Asks for the status of the nodes in the URL, and of the other members that they name. If none answers, it rejects
// with their refusal of the caller, or else with `unavailable`.
export async function askMembers(world: World, url: string): Promise<readonly MemberAnswer[]> {
  const failures: AlthingError[] = []
  const askAll = (addresses: readonly string[]) =>
    Promise.all(addresses.map((each) => ask(world, each, failures)))
  const fromUrl = await askAll(addressesOf(url))
  const anyStatus = fromUrl.find(({ status }) => status !== undefined)?.status
  if (anyStatus === undefined) {
    const reasons = failures.map(({ message }) => message).join('; ')
    throw failures.find(isRefusal) ?? new AlthingError('unavailable', `no node answers: ${reasons}`)
  }
  const missing = anyStatus.members.filter(({ address }) => !fromUrl.some((each) => each.address === address))
  const all = [...fromUrl, ...(await askAll(missing.map(({ address }) => address)))]
  return anyStatus.members.map(({ id, address }) => {
    const answer = all.find((each) => each.status?.id === id)
    return answer === undefined ? { id, address } : { ...answer, id }
  })
}

async function ask(world: World, address: string, failures: AlthingError[]): Promise<MemberAnswer> {
  const measure = async (node: NodeClient): Promise<MemberAnswer> => {
    // The first call warms up the connection, so that only the second is timed.
    const { id } = await node.status()
    return { id, address, ...(await timedStatus(world.clock, node)) }
  }
  return await withNode(world, address, measure, { timeoutMs: answerTimeoutMs }).catch((error: unknown) => {
    failures.push(asAlthingError(error))
    return { id: 0, address }
  })
}

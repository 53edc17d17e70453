import { AlthingError, asAlthingError } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { NodeClient } from '../../../cluster/client/node-client.ts'
import { withNode } from '../../../cli/open-node.ts'
import { type MemberAnswer, timedStatus } from '../../../server/diagnosis/member-answer.ts'
import { isRefusal } from '../../../cli/refusal.ts'
import { addressesOf } from '../../../cli/target.ts'

const answerTimeoutMs = 1_500

/** Asks every member how it is: those of the URL, and those that they name. Rejects with `unavailable` when none answers, or with what they refuse the caller for. */
export async function askMembers(world: World, url: string): Promise<readonly MemberAnswer[]> {
  const failures: AlthingError[] = []
  const first = await askAll(world, addressesOf(url), failures)
  const known = first.find(({ status }) => status !== undefined)?.status
  if (known === undefined) {
    const reasons = failures.map(({ message }) => message).join('; ')
    throw failures.find(isRefusal) ?? new AlthingError('unavailable', `no node answers: ${reasons}`)
  }
  const missing = known.members.filter(({ address }) => !first.some((each) => each.address === address))
  const all = [
    ...first,
    ...(await askAll(
      world,
      missing.map(({ address }) => address),
      failures,
    )),
  ]
  return known.members.map(({ id, address }) => {
    const answer = all.find((each) => each.status?.id === id)
    return answer === undefined ? { id, address } : { ...answer, id }
  })
}

function askAll(
  world: World,
  addresses: readonly string[],
  failures: AlthingError[],
): Promise<MemberAnswer[]> {
  return Promise.all(addresses.map((address) => ask(world, address, failures)))
}

async function ask(world: World, address: string, failures: AlthingError[]): Promise<MemberAnswer> {
  const measure = async (node: NodeClient): Promise<MemberAnswer> => {
    // The first call warms the connection up.
    const { id } = await node.status()
    return { id, address, ...(await timedStatus(world.clock, node)) }
  }
  return await withNode(world, address, measure, { timeoutMs: answerTimeoutMs }).catch((error: unknown) => {
    failures.push(asAlthingError(error))
    return { id: 0, address }
  })
}

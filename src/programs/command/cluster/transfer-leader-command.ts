import type { Command } from 'commander'
import { AlthingError, invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { pollUntil } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { withNode } from '../../../cli/open-node.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import { leaderAmong } from '../../../server/diagnosis/member-answer.ts'
import { addCommand } from '../../../cli/command-form.ts'
import { askMembers } from './ask-members.ts'
import { print } from '../../../cli/output.ts'
import { withCluster } from '../../../cli/target.ts'

/** A transfer takes at most about one election timeout. After that, the old leader continues. */
const transferTimeoutMs = 10_000
const pollMs = 100

/** `althing transfer-leader ID` makes another member the leader. */
export function registerTransferLeaderCommand(program: Command): void {
  addCommand(program, 'transfer-leader', {
    about: 'make another member the leader, for example before you restart a machine',
    takes: { '<id>': 'member id of the new leader' },
    run: async (options) => {
      const to = wholeNumber('id', options.id)
      const from = await withCluster(options, 'Transferring leadership', (world, url) =>
        handOver(world, url, to),
      )
      const text =
        from === to
          ? `node ${to} is already the leader\n`
          : `transferred leadership from node ${from} to node ${to}\n`
      await print(options.json, { from, leader: to }, text)
    },
  })
}

/** Transfers the leadership, waits until it has moved, and returns the former leader's id. */
async function handOver(world: World, url: string, to: number): Promise<number> {
  const answers = await askMembers(world, url)
  const target = answers.find(({ id }) => id === to)
  if (target === undefined)
    throw invalidArgument('id', to, `one of ${answers.map(({ id }) => id).join(', ')}`)
  const leader = leaderAmong(answers)
  if (leader === undefined) throw refusal('unavailable', 'the cluster has no leader at the moment')
  if (leader.id === to) return to
  if (target.status === undefined) throw refusal('unavailable', `node ${to} does not answer`)
  await withNode(world, leader.address, (node) => node.transferLeadership(to))
  const hasTaken = async (): Promise<boolean> => leaderAmong(await askMembers(world, url))?.id === to
  if (await pollUntil(world, hasTaken, { everyMs: pollMs, timeoutMs: transferTimeoutMs })) return leader.id
  const seconds = transferTimeoutMs / 1_000
  throw new AlthingError('timeout', `node ${to} did not become the leader within ${seconds} s`, {
    outcome: 'unknown',
  })
}

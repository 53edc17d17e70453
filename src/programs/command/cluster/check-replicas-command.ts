import type { Command } from 'commander'
import { openNode } from '../../../cli/open-node.ts'
import type { NodeClient } from '../../../cluster/client/node-client.ts'
import { AlthingError, invalidArgument } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { GroupStatus } from '../../../cluster/node/node-status.ts'
import type { CalledNode } from '../../../cluster/operating/operator-links.ts'
import { checkGroup } from '../../../cluster/replicas/check-group.ts'
import { isSound, type ReplicaComparison } from '../../../cluster/replicas/compare-replicas.ts'
import { durationMs } from '../../../cli/arguments.ts'
import { type MemberAnswer, protocolAmong } from '../../../server/diagnosis/member-answer.ts'
import { askMembers } from './ask-members.ts'
import { formatComparison } from './format-comparison.ts'
import { print } from '../../../cli/output.ts'
import { type TargetOptions, withCluster } from '../../../cli/target.ts'
import { familyOf } from '../../diagnosis/group-findings.ts'

const callTimeoutMs = 30_000

interface CheckReplicasOptions extends TargetOptions {
  readonly group?: string
  readonly timeout: string
}

/** `althing check replicas` compares the hashes of each store's replicas, to find damaged or diverged ones. */
export function registerCheckReplicasCommand(check: Command): void {
  check
    .command('replicas')
    .description('compare the replicas of each store; exit code 1 if one differs or is damaged')
    .option('--url <url>', 'the cluster: althing://HOST:PORT,HOST:PORT (or $ALTHING_URL)')
    .option('--group <name>', 'check only this replication group, by name or number')
    .option('--timeout <duration>', 'how long to wait for the replicas', '60s')
    .option('--json', 'print JSON')
    // The parent `check` has options with the same names, and would otherwise consume them.
    .action((_: unknown, command: Command) => checkReplicas(command.optsWithGlobals<CheckReplicasOptions>()))
}

async function checkReplicas(options: CheckReplicasOptions): Promise<void> {
  const timeoutMs = durationMs('--timeout', options.timeout)
  const { comparisons, protocol } = await withCluster(options, 'Comparing', async (world, url) => {
    const members = await askMembers(world, url)
    return {
      comparisons: await compareAll(world, members, options.group, timeoutMs),
      protocol: protocolAmong(members),
    }
  })
  const text = comparisons.map((comparison) => formatComparison(comparison, protocol)).join('')
  await print(options.json, { groups: comparisons }, text)
  if (!comparisons.every(isSound)) process.exitCode = 1
}

async function compareAll(
  world: World,
  members: readonly MemberAnswer[],
  wanted: string | undefined,
  timeoutMs: number,
): Promise<ReplicaComparison[]> {
  const nodes = new Map<number, NodeClient>()
  try {
    for (const { id, address, status } of members)
      if (status !== undefined) nodes.set(id, await openNode(world, address, { timeoutMs: callTimeoutMs }))
    const groups = await leadersOf(nodes)
    const chosen = groups.filter(
      ({ id, name }) => wanted === undefined || String(id) === wanted || name === wanted,
    )
    if (chosen.length === 0)
      throw invalidArgument('--group', wanted, `one of ${groups.map(({ name }) => name).join(', ')}`)
    const comparisons: ReplicaComparison[] = []
    for (const group of chosen) comparisons.push(await compare(world, group, nodes, timeoutMs))
    return comparisons
  } finally {
    for (const node of nodes.values()) node.close()
  }
}

function compare(
  world: World,
  { id, name, leader, voters, learners }: GroupStatus,
  nodes: ReadonlyMap<number, CalledNode>,
  timeoutMs: number,
): Promise<ReplicaComparison> {
  const callOf = (node: number): CalledNode => nodes.get(node) ?? unreachable
  const replicas = [...voters, ...learners].map((node) => ({ node, call: callOf(node) }))
  return checkGroup({ world, group: id, name, leader: callOf(leader), replicas, timeoutMs })
}

/** Returns each store's group as its leader reports it. Rejects with `unavailable` if a group has no leader. */
async function leadersOf(nodes: ReadonlyMap<number, CalledNode>): Promise<GroupStatus[]> {
  const lists = await Promise.all([...nodes.values()].map((node) => node.operate('node.groups')))
  const groups = new Map<number, GroupStatus | undefined>()
  for (const group of lists.flat() as unknown as GroupStatus[]) {
    // Only plain stores keep the digests that are compared.
    if (familyOf(group.name) !== undefined) continue
    const known = groups.get(group.id)
    const isNewer = group.role === 'leader' && group.term > (known?.term ?? 0)
    groups.set(group.id, isNewer ? group : known)
  }
  const leaderless = [...groups].filter(([, group]) => group === undefined).map(([id]) => id)
  if (leaderless.length > 0)
    throw new AlthingError('unavailable', `group ${leaderless.join(', ')} has no leader at the moment`)
  return [...groups.values()].flatMap((group) => group ?? []).sort((a, b) => a.id - b.id)
}

const unreachable: CalledNode = {
  operate: () => Promise.reject(new AlthingError('unavailable', 'the node does not answer')),
}

import type { Command } from 'commander'
import { endingWith } from '../../../core/base/ending-with.ts'
import {
  leaderAmong,
  type MemberAnswer,
  protocolAmong,
  statusProblems,
  votersAmong,
} from '../../../server/diagnosis/member-answer.ts'
import { nodeVersions, workerVersions } from '../../diagnosis/process-versions.ts'
import { errorText } from '../../../core/base/error-text.ts'
import type { World } from '../../../core/contracts/world.ts'
import { openCluster } from '../../../engines/open/open-engine.ts'
import { faultsTolerated } from '../../../protocols/consensus.ts'
import { addCommand } from '../../../cli/command-form.ts'
import { askMembers } from './ask-members.ts'
import { formatStatus, type Versions } from './format-status.ts'
import { print } from '../../../cli/output.ts'
import { type TargetOptions, withCluster } from '../../../cli/target.ts'

/** `althing status` shows the members of a cluster, their versions and their problems. */
export function registerStatusCommand(program: Command): void {
  addCommand(program, 'status', {
    about:
      'show the members, their roles, lag and problems, and the version of each node, host and worker; exit code 1 if there are problems',
    run: status,
  })
}

async function status(options: TargetOptions): Promise<void> {
  const [answers, versions] = await withCluster(options, 'Asking the members', async (world, url) => {
    const members = await askMembers(world, url)
    return [members, await versionsOf(world, url, members)] as const
  })
  const problems = statusProblems(answers).map(({ message }) => message)
  const members = answers.map(({ id, address, status: each }) => ({ id, address, status: each ?? null }))
  const leader = leaderAmong(answers)?.id ?? 0
  const protocol = protocolAmong(answers)
  const consensus = { protocol, faultsTolerated: faultsTolerated(protocol, votersAmong(answers).length) }
  await print(
    options.json,
    { leader, ...consensus, members, problems, ...versions },
    formatStatus(answers, versions),
  )
  if (problems.length > 0) process.exitCode = 1
}

/** Never rejects: the status matters most when the store cannot be read. */
async function versionsOf(world: World, url: string, answers: readonly MemberAnswer[]): Promise<Versions> {
  const nodes = nodeVersions(answers)
  if (leaderAmong(answers) === undefined) return { processes: nodes, workersError: 'there is no leader' }
  try {
    const { store } = await openCluster(url, { world, timeout: '2s' }, {})
    const workers = await endingWith(workerVersions(store), () => store.close())
    return { processes: [...nodes, ...workers] }
  } catch (error) {
    return { processes: nodes, workersError: errorText(error) }
  }
}

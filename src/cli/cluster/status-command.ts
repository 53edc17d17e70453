import type { Command } from 'commander'
import {
  leaderAmong,
  protocolAmong,
  statusProblems,
  votersAmong,
} from '../../server/diagnosis/member-answer.ts'
import { faultsTolerated } from '../../protocols/consensus.ts'
import { addCommand } from '../command-form.ts'
import { askMembers } from './ask-members.ts'
import { formatStatus } from './format-status.ts'
import { print } from '../output.ts'
import { type TargetOptions, withCluster } from '../target.ts'

/** `althing status` */
export function registerStatusCommand(program: Command): void {
  addCommand(program, 'status', {
    about: 'show the members, their roles, lag and problems; exit code 1 if there are problems',
    run: status,
  })
}

async function status(options: TargetOptions): Promise<void> {
  const answers = await withCluster(options, 'Asking the members', askMembers)
  const problems = statusProblems(answers).map(({ message }) => message)
  const members = answers.map(({ id, address, status: each }) => ({ id, address, status: each ?? null }))
  const leader = leaderAmong(answers)?.id ?? 0
  const protocol = protocolAmong(answers)
  const consensus = { protocol, faultsTolerated: faultsTolerated(protocol, votersAmong(answers).length) }
  await print(options.json, { leader, ...consensus, members, problems }, formatStatus(answers))
  if (problems.length > 0) process.exitCode = 1
}

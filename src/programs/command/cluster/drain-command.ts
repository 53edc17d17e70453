import type { Command } from 'commander'
import { refusal } from '../../../core/contracts/errors.ts'
import { durationMs, wholeNumber } from '../../../cli/arguments.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { askMembers } from './ask-members.ts'
import { operate } from './operate.ts'
import { print } from '../../../cli/output.ts'
import { withCluster } from '../../../cli/target.ts'

const takes = {
  '<id>': 'member id',
  '--within <duration>': ['how long to wait for leadership to move', '10s'],
  '--undo': 'cancel the drain, so that the node accepts clients and can lead again',
} as const

/** `althing drain ID` prepares a node for shutdown. */
export function registerDrainCommand(program: Command): void {
  const about = 'prepare a node for shutdown: transfer its leaderships, and send new clients to other nodes'
  addCommand(program, 'drain', { about, takes, run: drain })
}

/** Exits with 1 if the node still leads a group that another node could lead. */
async function drain(options: Typed<typeof takes>): Promise<void> {
  const id = wholeNumber('id', options.id)
  const withinMs = durationMs('--within', options.within)
  const isUndone = options.undo === true
  const leading = await withCluster(options, 'Draining', async (world, url) => {
    const members = await askMembers(world, url)
    const target = members.find((member) => member.id === id)
    if (target?.status === undefined) {
      const problem = target === undefined ? `there is no member ${id}` : `node ${id} does not answer`
      throw refusal(target === undefined ? 'not-found' : 'unavailable', problem)
    }
    const call = isUndone ? 'node.undrain' : 'node.drain'
    const answer = await operate(world, `althing://${target.address}`, call, isUndone ? null : { withinMs })
    return (answer as { readonly leading?: number } | null)?.leading ?? 0
  })
  let text = `node ${id} is drained: it leads no group and accepts no new clients. You can stop it now\n`
  if (isUndone) text = `node ${id} is no longer draining: it accepts clients and can become leader\n`
  else if (leading > 0)
    text = `node ${id} still leads ${leading} groups: no other node could take them over within ${options.within}\n`
  await print(options.json, { id, leading }, text)
  if (leading > 0) process.exitCode = 1
}

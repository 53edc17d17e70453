import type { Command } from 'commander'
import type { AuditLine } from '../../../cluster/access/audit-log.ts'
import { asAlthingError } from '../../../core/contracts/errors.ts'
import { askMembers } from '../cluster/ask-members.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import { formatColumns } from '../../../core/base/format-table.ts'
import { formatTime } from '../../../core/base/format-time.ts'
import { operate } from '../cluster/operate.ts'
import { addCommand } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { type TargetOptions, withCluster } from '../../../cli/target.ts'
import { textLines } from '../../../core/base/text-lines.ts'

/** `althing access audit` merges the audit logs of all nodes. */
export function registerAccessAuditCommand(access: Command): void {
  addCommand(access, 'audit', {
    about: 'show the latest audit log entries of all nodes, in time order',
    takes: { '--lines <number>': ['number of entries to read from each node (at most 1000)', '20'] },
    run: audit,
  })
}

/** Exits with 1 if a node did not answer, because its entries are then missing. */
async function audit(options: TargetOptions & { readonly lines: string }): Promise<void> {
  const limit = wholeNumber('--lines', options.lines)
  const silent: { id: number; reason: string }[] = []
  const lines = await withCluster(options, 'Asking the nodes', async (world, url) => {
    const reads = (await askMembers(world, url)).map(async ({ id, address }) => {
      try {
        return (await operate(world, `althing://${address}`, 'audit.read', { limit })) as readonly AuditLine[]
      } catch (error) {
        silent.push({ id, reason: asAlthingError(error).message })
        return []
      }
    })
    return (await Promise.all(reads)).flat().sort((a, b) => a.atMs - b.atMs)
  })
  const failures = textLines(silent.map(({ id, reason }) => `node ${id}: ${reason}`))
  await print(options.json, { lines, silent }, formatAudit(lines) + failures)
  if (silent.length > 0) process.exitCode = 1
}

function formatAudit(lines: readonly AuditLine[]): string {
  return formatColumns(lines, {
    TIME: ({ atMs }) => formatTime(atMs),
    NODE: 'node',
    WHO: ({ who }) => who || '-',
    FROM: ({ from }) => from || '-',
    OUTCOME: 'outcome',
    WHAT: ({ what, details }) => (details === undefined ? what : `${what} ${JSON.stringify(details)}`),
  })
}

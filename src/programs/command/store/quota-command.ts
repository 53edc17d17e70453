import type { Command } from 'commander'
import { formatBytes } from '../../../core/contracts/byte-size.ts'
import { addOperatorCommand } from '../cluster/operate.ts'
import { quotaSize } from './store-arguments.ts'

interface Space {
  readonly bytes: number
  readonly quotaBytes: number
  readonly historyBytes: number
  readonly state: string
  readonly reason?: string
}

/** `althing quota [SIZE]` shows how full a store is, or sets its quota. */
export function registerQuotaCommand(program: Command): void {
  addOperatorCommand(program, 'quota', {
    about: 'show how full a store is, or set its quota',
    takes: {
      '[size]': 'the new quota for all members, such as 16GiB',
      '--group <name>': 'use the store of this group (default: the default store)',
    },
    call: ({ size }) => (size === undefined ? 'store.space' : 'store.set-quota'),
    progress: 'Asking about the quota',
    argument: ({ size, group }) =>
      size === undefined ? { group } : { group, quotaBytes: quotaSize('size', size) },
    show: (space: Space, { size }) =>
      size === undefined ? formatSpace(space) : `the quota is ${formatBytes(space.quotaBytes)} now\n`,
  })
}

export function formatSpace({ bytes, quotaBytes, historyBytes, state, reason }: Space): string {
  const share = Math.round((bytes / quotaBytes) * 100)
  const size = `${formatBytes(bytes)} of ${formatBytes(quotaBytes)} (${share} %), including ${formatBytes(historyBytes)} of history`
  if (state === 'ok') return `${size}\n`
  if (state === 'nearly-full') return `${size}: nearly full\n`
  return `${size}: full, so writes that need space are rejected${reason === undefined ? '' : `: ${reason}`}\n`
}

import { errorText } from '../../core/base/error-text.ts'
import { isLoopback } from '../../core/contracts/address.ts'
import type { AcceptedWeakness } from '../../core/block/accepted-weaknesses.ts'
import { commandLine, type StuckWork } from '../../core/block/stuck-work.ts'
import type { MemberAnswer } from './member-answer.ts'

export type Severity = 'ok' | 'warning' | 'problem'

/** These concern the application's work, and never change the exit code of `doctor`. */
export const workChecks = [
  'dead-letters',
  'dead-jobs',
  'failed-streams',
  'consumer-lag',
  'parked-workflows',
  'failed-schedules',
  'stuck-work',
] as const

export const checks = [
  'cluster',
  'quorum',
  'members',
  'learner',
  'lag',
  'data-loss',
  'elections',
  'groups',
  'version',
  'clock',
  'disk',
  'disk-space',
  'event-loop',
  'heap',
  'leadership',
  'quota',
  'leases',
  'watchers',
  'access',
  'certificates',
  'audit',
  'backup',
  'replicas',
  'blocks',
  'guarantees',
  'store',
  'processes',
  ...workChecks,
] as const
export type Check = (typeof checks)[number]

/** One thing that was looked at. */
export interface Finding {
  readonly check: Check
  readonly severity: Severity
  readonly message: string
  /** What to do about it. */
  readonly advice?: string
  /** The command that does it, or the first one to run; what stands in capitals is to be filled in. */
  readonly command?: string
  /** The member that it is about; absent: the cluster. */
  readonly node?: number
  /** What of the member or cluster it is about, where a check looks at several: a group, a file. */
  readonly subject?: string
  /** For how long it has been so, as far as that is known. */
  readonly forMs?: number
  /** A deploy or a shared server can cause it, so it does not change the exit code of `doctor`. */
  readonly isAdvisory?: boolean
}

export type About = Pick<Finding, 'command' | 'node' | 'subject' | 'forMs' | 'isAdvisory'>

/** What there is to look at. */
export interface Examination {
  readonly members: readonly MemberAnswer[]
  /** Milliseconds since 1970, here. */
  readonly nowMs: number
  /** What programs have accepted on the cluster's own store. */
  readonly accepted?: readonly AcceptedWeakness[]
  /** Measured by whoever examines, in a folder of its own. */
  readonly disk?: { readonly folder: string; readonly p50Ms: number; readonly p99Ms: number }
}

export function ok(check: Check, message: string, about: About = {}): Finding {
  return { check, severity: 'ok', message, ...about }
}

export function warning(check: Check, message: string, advice: string, about: About = {}): Finding {
  return { check, severity: 'warning', message, advice, ...about }
}

export function problem(check: Check, message: string, advice: string, about: About = {}): Finding {
  return { check, severity: 'problem', message, advice, ...about }
}

/** A check that could not run. An operator's role may lack the access, so it does not change the exit code. */
export function unchecked(subject: string, error: unknown): Finding {
  const advice = 'fix that error, or use a login that may read this, and check again'
  return warning('store', `could not check ${subject}: ${errorText(error)}`, advice, {
    subject,
    isAdvisory: true,
  })
}

/** Work that waits for an operator. The command `verb` shows it. */
export function stuck(
  check: (typeof workChecks)[number],
  subject: string,
  message: string,
  [verb = '', ...names]: readonly string[],
): Finding {
  const command = commandLine(verb, ...names)
  return warning(check, message, 'find the cause with this command', { subject, command })
}

/** Work that cannot advance. A console or a leader that finds it also logs it. */
export function stuckFinding({ message, advice, ...about }: StuckWork): Finding {
  return warning('stuck-work', message, advice, about)
}

/** In words a person reads at a glance. */
export function shownMs(value: number): string {
  return value < 10 ? `${Math.round(value * 100) / 100} ms` : `${Math.round(value)} ms`
}

/** Every member is reached on this machine only: a cluster to develop with. */
export function isLocal(members: readonly MemberAnswer[]): boolean {
  return members.every(({ address }) => isLoopback(address))
}

/** A failure becomes the finding that `subject` was not checked. */
export function orUnchecked(
  subject: string,
  finding: Promise<readonly Finding[]>,
): Promise<readonly Finding[]> {
  return finding.catch((error: unknown) => [unchecked(subject, error)])
}

export function shownBytes(bytes: number): string {
  const mib = bytes / 1024 ** 2
  return mib >= 1024 ? `${Math.round(mib / 102.4) / 10} GiB` : `${Math.round(mib * 10) / 10} MiB`
}

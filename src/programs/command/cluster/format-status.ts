import { formatDurationMs } from '../../../core/base/duration.ts'
import { isLocated, shownLocation } from '../../../core/contracts/location.ts'
import {
  describeProtocol,
  type MemberAnswer,
  protocolAmong,
  statusProblems,
  votersAmong,
} from '../../../server/diagnosis/member-answer.ts'
import { sightAmong, shownSight } from '../../diagnosis/member-sight.ts'
import { formatColumns, formatTable } from '../../../core/base/format-table.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import { shownVersion } from '../../../core/base/version.ts'
import type { ProcessVersion } from '../../diagnosis/process-versions.ts'

export interface Versions {
  readonly processes: readonly ProcessVersion[]
  /** Why the hosts and workers are missing. */
  readonly workersError?: string
}

const maxRoles = 4

/** Formats `althing status`: a table of the members, then their endpoints, versions, protocol and problems. */
export function formatStatus(answers: readonly MemberAnswer[], versions?: Versions): string {
  const voters = votersAmong(answers)
  const hasAnswer = answers.some(({ status }) => status !== undefined)
  const protocol = hasAnswer ? [`protocol ${describeProtocol(protocolAmong(answers), voters.length)}`] : []
  const problems = statusProblems(answers).map(({ message }) => `! ${message}`)
  const tables = [formatEndpoints(answers), versions && formatVersions(versions)].filter(Boolean)
  const below = tables.length === 0 ? '' : `\n${tables.join('\n')}\n`
  return formatMembers(answers, voters) + below + textLines([...protocol, ...problems])
}

function formatMembers(answers: readonly MemberAnswer[], voters: readonly MemberAnswer[]): string {
  const maxCommitIndex = Math.max(0, ...answers.map(({ status }) => status?.commitIndex ?? 0))
  // The other members know the location of one that does not answer.
  const located = answers.flatMap(({ status }) => status?.members ?? []).filter(isLocated)
  const placeOf = ({ id }: MemberAnswer) => shownLocation(located.find((each) => each.id === id) ?? {})
  const isLearner = (answer: MemberAnswer) => answer.status !== undefined && !voters.includes(answer)
  return formatColumns(answers, {
    ID: 'id',
    ADDRESS: 'address',
    ...(located.length > 0 && { PLACE: placeOf }),
    ROLE: (answer) => (isLearner(answer) ? 'learner' : (answer.status?.role ?? '-')),
    TERM: ({ status }) => status?.term ?? '-',
    COMMIT: ({ status }) => status?.commitIndex ?? '-',
    APPLIED: ({ status }) => status?.appliedIndex ?? '-',
    LAG: ({ status }) => (status === undefined ? '-' : Math.max(0, maxCommitIndex - status.appliedIndex)),
    KEYS: ({ status }) => status?.keys ?? '-',
    UP: ({ status }) => (status === undefined ? '-' : formatDurationMs(status.uptimeMs)),
    SEEN: ({ id }) => seenAs(answers, id),
    STATE: stateOf,
  })
}

function formatVersions({ processes, workersError }: Versions): string {
  const rows = processes.map(({ name, version, roles }) => {
    const shown = roles.slice(0, maxRoles).map((role) => `${role.kind} ${role.name}`.trim())
    const more = roles.length > maxRoles ? ` and ${roles.length - maxRoles} more` : ''
    return [name, shownVersion(version), shown.join(', ') + more]
  })
  const table = formatTable([['PROCESS', 'VERSION', 'RUNS'], ...rows])
  return workersError === undefined
    ? table
    : table + textLines([`hosts and workers are not listed: ${workersError}`])
}

/** Lists the etcd and ZooKeeper endpoints. Those of a silent member come from the other members' records. */
function formatEndpoints(answers: readonly MemberAnswer[]): string {
  const known = answers.flatMap(({ status }) => status?.members ?? [])
  const rows = answers.flatMap(({ id, status }) => {
    const { doors = [] } = status ?? known.find((member) => member.id === id) ?? {}
    return doors.map(({ name, address, hasTls }, i) => [
      id,
      name,
      address,
      hasTls ? 'yes' : 'no',
      status?.doors?.[i]?.clients ?? '-',
    ])
  })
  return rows.length === 0 ? '' : formatTable([['ID', 'DOOR', 'ADDRESS', 'TLS', 'CLIENTS'], ...rows])
}

function seenAs(answers: readonly MemberAnswer[], id: number): string {
  const shared = sightAmong(answers, id)
  return shared === undefined ? '-' : shownSight(shared.sight)
}

function stateOf({ status }: MemberAnswer): string {
  if (status === undefined) return 'does not answer'
  return status.isReady ? 'ready' : 'not ready'
}

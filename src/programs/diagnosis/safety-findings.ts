import { formatDurationMs } from '../../core/base/duration.ts'
import {
  type Examination,
  type Finding,
  isLocal,
  ok,
  problem,
  shownBytes,
  warning,
} from '../../server/diagnosis/finding.ts'
import { bestInformed, type MemberAnswer } from '../../server/diagnosis/member-answer.ts'
import { fullBackupAtMs } from '../../cluster/backup/last-backup.ts'

const dayMs = 24 * 60 * 60 * 1_000
const maxBackupAgeMs = 7 * dayMs
const certificateMsWarning = 30 * dayMs
const certificateMsProblem = 3 * dayMs

/** Checks what protects the data, for `althing doctor`: access control, certificates, backups and equal replicas. */
export function safetyFindings({ members, nowMs }: Examination): Finding[] {
  return [
    ...accessFindings(members),
    ...members.flatMap((member) => certificateFindings(member, nowMs)),
    ...members.flatMap((member) => unreadableFindings(member)),
    ...backupFinding(members, nowMs),
    ...members.flatMap((member) => replicaFindings(member)),
    ...soundFinding(members, nowMs),
  ]
}

function accessFindings(members: readonly MemberAnswer[]): Finding[] {
  const statuses = members.flatMap(({ status }) => (status?.operations === undefined ? [] : [status]))
  if (statuses.length === 0) return []
  const audits = statuses.flatMap(({ id, operations }) => {
    const why = operations?.access.auditProblem
    if (why === undefined) return []
    const message = `node ${id} cannot write its audit log: ${why}`
    const advice = 'the node rejects admin operations until the log is writable. Check its disk'
    return [problem('audit', message, advice, { node: id })]
  })
  const isEnabled = statuses.some(({ operations }) => operations?.access.isEnabled === true)
  if (isEnabled) return [ok('access', 'access control is on'), ...audits]
  if (isLocal(members))
    return [ok('access', 'access control is off; only this machine reaches the nodes'), ...audits]
  const message = 'access control is off: everyone who reaches a node may read and change everything'
  const command = 'althing access enable'
  return [problem('access', message, 'turn it on (docs/operations/security.md)', { command }), ...audits]
}

function certificateFindings({ id, status }: MemberAnswer, nowMs: number): Finding[] {
  return (status?.vitals?.certificates ?? []).map(({ file, endsWallMs }) => {
    const leftMs = endsWallMs - nowMs
    const about = { node: id, subject: file }
    const name = `the certificate ${file} of node ${id}`
    if (leftMs >= certificateMsWarning)
      return ok('certificates', `${name} is valid for ${formatDurationMs(leftMs)}`, about)
    const advice =
      'replace the file with a renewed one. New connections use it without a restart (docs/operations/security.md)'
    if (leftMs <= 0) {
      const message = `${name} expired ${formatDurationMs(-leftMs)} ago: new connections fail`
      return problem('certificates', message, advice, about)
    }
    const report = leftMs < certificateMsProblem ? problem : warning
    return report('certificates', `${name} expires in ${formatDurationMs(leftMs)}`, advice, about)
  })
}

/** Reports unusable certificate files. Until it restarts, the node uses the ones that it read earlier. */
function unreadableFindings({ id, status }: MemberAnswer): Finding[] {
  return (status?.vitals?.unreadableCertificates ?? []).map(({ file, problem: why }) => {
    const message = `the certificate ${file} of node ${id} cannot be used: ${why}. The earlier one stays in use until it expires`
    const advice =
      'replace it with a complete file that the node may read. Otherwise the node cannot restart (docs/operations/security.md)'
    return problem('certificates', message, advice, { node: id, subject: file })
  })
}

/** Warns if the last backup is incomplete or missing, or if it or the last full one is more than a week old. */
function backupFinding(members: readonly MemberAnswer[], nowMs: number): Finding[] {
  const known = bestInformed(members)
  if (known?.operations === undefined) return []
  const { lastBackup, incompleteBackup } = known.operations
  const advice = 'take a backup every day, keep it on another machine, and verify it'
  const about = { command: 'althing backup FILE --all' }
  if (incompleteBackup !== undefined && incompleteBackup.atMs >= (lastBackup?.atMs ?? 0)) {
    const message = `the last backup is incomplete: it lacks ${incompleteBackup.lacks}`
    return [
      warning('backup', message, 'start the nodes that hold these parts, and take another backup', about),
    ]
  }
  if (lastBackup === undefined) {
    const message = 'this store has no backup'
    return [isLocal(members) ? ok('backup', message) : warning('backup', message, advice, about)]
  }
  const ageMs = Math.max(0, nowMs - lastBackup.atMs)
  const lacks = lastBackup.lacks === undefined ? '' : `; it lacks ${lastBackup.lacks}`
  const message = `the last backup is ${formatDurationMs(ageMs)} old (revision ${lastBackup.revision}, ${shownBytes(lastBackup.bytes)})${lacks}`
  if (ageMs > maxBackupAgeMs) return [warning('backup', message, advice, about)]
  const fullAtMs = fullBackupAtMs(lastBackup)
  if (fullAtMs !== undefined && nowMs - fullAtMs <= maxBackupAgeMs) return [ok('backup', message)]
  const full =
    fullAtMs === undefined
      ? 'There is no full backup'
      : `The last full backup is ${formatDurationMs(nowMs - fullAtMs)} old`
  return [warning('backup', `${message}. ${full}`, 'take one with --all and no --without flag', about)]
}

function replicaFindings({ id, status }: MemberAnswer): Finding[] {
  return (status?.operations?.replicaChecks ?? []).flatMap(
    ({ name, isSound, faulty, problem: why }): Finding[] => {
      const about = { node: id, subject: name }
      if (why !== undefined) {
        const message = `node ${id} could not compare the replicas of group ${name}: ${why}`
        return [
          warning('replicas', message, 'the node will retry. Check that every replica is reachable', about),
        ]
      }
      if (isSound) return []
      const where = faulty.length === 0 ? '' : `: node ${faulty.join(', ')} disagrees with the majority`
      const message = `the replicas of group ${name} differ${where}`
      const advice =
        faulty.length === 0
          ? 'no majority agrees. Back up each replica first, then compare again'
          : 'that node has stopped itself because its data differs: replace it (docs/operations/cluster.md)'
      const command = faulty.length === 0 ? 'althing check replicas' : `althing member replace ${faulty[0]}`
      return [problem('replicas', message, advice, { ...about, command })]
    },
  )
}

/** One finding for all groups whose replicas were found equal. */
function soundFinding(members: readonly MemberAnswer[], nowMs: number): Finding[] {
  const sound = members
    .flatMap(({ status }) => status?.operations?.replicaChecks ?? [])
    .filter(({ isSound, problem: why }) => isSound && why === undefined)
  if (sound.length === 0) return []
  const groups = new Set(sound.map(({ group }) => group)).size
  const ageMs = Math.max(0, nowMs - Math.max(...sound.map(({ atMs }) => atMs)))
  const subject = groups === 1 ? 'the replicas of one group' : `the replicas of ${groups} groups`
  return [ok('replicas', `${subject} are the same; last compared ${formatDurationMs(ageMs)} ago`)]
}

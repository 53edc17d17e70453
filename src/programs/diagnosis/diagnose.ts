import { clusterCapabilities } from '../../cluster/client/cluster-capabilities.ts'
import { type ConsensusProtocol, protocolCapabilities } from '../../protocols/consensus.ts'
import { clusterFindings } from './cluster-findings.ts'
import type { Examination, Finding, Severity } from '../../server/diagnosis/finding.ts'
import { guaranteeFindings } from './guarantee-findings.ts'
import { machineFindings } from './machine-findings.ts'
import { protocolAmong } from '../../server/diagnosis/member-answer.ts'
import { safetyFindings } from './safety-findings.ts'
import { storeFindings } from './store-findings.ts'
import { declared } from '../../blocks/declared.ts'

const order: readonly Severity[] = ['problem', 'warning', 'ok']

/** Runs all checks on the members' statuses, for `althing doctor` and the health page. The worst come first. */
export function diagnose(examination: Examination): Finding[] {
  const { members, accepted, nowMs } = examination
  const findings = [
    ...clusterFindings(members),
    ...storeFindings(members),
    ...Object.values(declared('findings')).flatMap((find) => find(members)),
    ...(accepted === undefined ? [] : guaranteeFindings(clusterCapabilities, accepted, nowMs)),
    ...safetyFindings(examination),
    ...machineFindings(examination),
  ]
  const protocol = protocolAmong(members)
  return bySeverity(findings.map((finding) => withinCapabilities(finding, protocol)))
}

/** A finding must not advise a change of members that the cluster would refuse. */
function withinCapabilities(finding: Finding, protocol: ConsensusProtocol): Finding {
  const changesMembers = finding.command?.startsWith('althing member ') === true
  if (!changesMembers || protocolCapabilities[protocol].reconfiguration) return finding
  const advice = `start a node that is only down. The members of ${protocol} are fixed: if one is lost or damaged, restore a backup as a new cluster`
  return { ...finding, advice, command: 'althing backup FILE --all' }
}

export function bySeverity(findings: readonly Finding[]): Finding[] {
  return findings.toSorted((a, b) => order.indexOf(a.severity) - order.indexOf(b.severity))
}

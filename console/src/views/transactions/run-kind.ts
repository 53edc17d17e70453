import type { WorkflowKind } from '../../../../src/blocks/workflows/model/workflow-status.ts'

/** During a rolling deploy, a node that is not upgraded yet may answer with the stored kind, `saga`. */
export function isPlainWorkflow(kind: WorkflowKind | 'saga' | undefined): boolean {
  return kind === 'workflow' || kind === 'saga'
}

export function isCommitProtocol(kind: WorkflowKind | undefined): boolean {
  return kind === '2pc' || kind === '3pc' || kind === 'tcc'
}

import type { WorkflowKind } from '../../../../src/blocks/workflows/model/workflow-status.ts'

/** The word depends on the `compatibility` setting of the server. */
export function isPlainWorkflow(kind: WorkflowKind | undefined): boolean {
  return kind === 'workflow' || kind === 'saga'
}

export function isCommitProtocol(kind: WorkflowKind | undefined): boolean {
  return kind === '2pc' || kind === '3pc' || kind === 'tcc'
}

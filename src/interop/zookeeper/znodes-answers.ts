// Builds ZooKeeper's answers to writes that were committed or refused.
import type { StepResult as PlannedStep } from '../../blocks/tree/tree-plan.ts'
import { errorNumbers, type StepResult } from './records.ts'
import { errorNumberOf, replyOf, type SingleRequest } from './znodes-steps.ts'
import type { WriteRequest, ZnodeWritten } from './znodes-types.ts'

const { ok, runtimeInconsistency, sessionExpired, sessionMoved } = errorNumbers

export function stepsOf(request: WriteRequest): readonly SingleRequest[] {
  return request.op === 'multi' ? request.body : [request]
}

export function done(request: WriteRequest, results: readonly PlannedStep[], zxid: number): ZnodeWritten {
  if (request.op !== 'multi')
    return { zxid, error: ok, body: replyOf(request.op, results[0] as PlannedStep, zxid) }
  const steps = request.body.map(({ op }, index) => ({
    // In a `multi`, every creation that answers with a stat has the same type.
    op: op === 'createContainer' || op === 'createTTL' ? 'create2' : op,
    body: replyOf(op, results[index] as PlannedStep, zxid),
  }))
  return { zxid, error: ok, body: steps as StepResult[] }
}

/** `at` is the step that was refused. Throws `cause` if that is not a refusal, but a failure of the cluster. */
export function refused(request: WriteRequest, cause: unknown, at: number, zxid: number): ZnodeWritten {
  const error = errorNumberOf(cause)
  if (request.op !== 'multi' || error === sessionExpired || error === sessionMoved) return { zxid, error }
  const errorOfStep = (index: number): number => {
    if (index === at) return error
    return index < at ? ok : runtimeInconsistency
  }
  return {
    zxid,
    error: ok,
    body: request.body.map((_, i) => ({ op: 'error', body: { error: errorOfStep(i) } })),
  }
}

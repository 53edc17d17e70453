// The codec between a `RunRecord` and its stored form, which is one flat JSON object.
// Older releases and SQL views read that form, so its names never change. `migrations/` adapts it for each store.
// Object literals are several times faster than a loop over a table of names.
import type { RunRecord } from './run-record.ts'
import type { RunStatus } from './run-status.ts'

type FlatFields = ReturnType<typeof flatFields>

/** A run as JSON holds it: in a store, in the data of a job, or in a signal that may start it. */
export type FlatRun = Partial<FlatFields> & Pick<FlatFields, RequiredField>

type RequiredField = 'kind' | 'state' | 'nonce' | 'input' | 'atMs' | 'keepMs' | 'queue' | 'steps'

/** Returns a new object, which the caller may change. */
export const toFlatRun: (record: RunRecord) => FlatRun = flatFields

function flatFields(record: RunRecord) {
  const { identity, origin, input, timing, retention, dispatch, replay, repair, signals, effects } = record
  return {
    kind: record.kind,
    ...flatStatus(record.status),
    nonce: identity.nonce,
    stepNonce: identity.stepNonce,
    keyNonce: identity.keyNonce,
    seed: identity.seed,
    run: identity.period,
    parent: origin.parent,
    lineage: origin.lineage,
    isScheduled: origin.isScheduled,
    owner: origin.owner,
    startedBy: origin.startedBy,
    input: input.text,
    isInputUnchecked: input.isUnchecked,
    isInputRaw: input.isRaw,
    atMs: timing.startMs,
    deadlineMs: timing.deadlineMs,
    timeoutMs: timing.timeoutMs,
    dueMs: timing.dueMs,
    keepMs: retention.keepMs,
    isKeepUnset: retention.isUnset,
    isKeepDefault: retention.isDefault,
    inheritedKeepMs: retention.inheritedMs,
    queue: dispatch.queue,
    priority: dispatch.priority,
    job: dispatch.job,
    worker: dispatch.worker,
    timer: dispatch.timer,
    timerMs: dispatch.timerMs,
    turn: dispatch.turn,
    version: record.code.version,
    isVersionUndecided: record.code.isUndecided,
    accepted: record.code.accepted,
    isEncrypted: record.code.isEncrypted,
    checkedFrom: replay.checkedFrom,
    expected: replay.expected,
    cleanups: replay.cleanups,
    patches: replay.patches,
    finalAt: replay.finalAt,
    resumed: repair.resumed,
    choices: repair.choices,
    hasExhaustedStep: repair.hasExhaustedStep,
    takenSignals: signals.taken,
    droppedSignal: signals.dropped,
    redelivered: signals.batches,
    ...flatOutput(record.output),
    locks: effects.locks,
    unresolved: effects.unresolved,
    discarded: effects.discarded,
    steps: record.steps,
    tags: record.tags,
    quirks: record.quirks,
    ...record.extra,
  }
}

function flatStatus(status: RunStatus) {
  return {
    state: status.state,
    isFinal: status.isFinal,
    stack: status.stack,
    reason: status.reason,
    error: status.error,
    cause: status.cause,
    culprit: status.culprit,
    endMs: status.endMs,
    result: status.result,
    hasUnresolved: status.hasUnresolved,
    hasKeptSignals: status.hasKeptSignals,
    bug: status.bug,
    parked: status.parked?.text,
    parkedAt: status.parked?.step,
    sealed: status.sealed,
  }
}

function flatOutput(output: RunRecord['output']) {
  return {
    shared: output.state,
    sharedAt: output.stateAt,
    isSharedByStep: output.isStateFromStep,
    ownTags: output.ownTags,
    tagsAt: output.tagsAt,
    hasOutput: output.hasStream,
    outputName: output.streamName,
    reported: output.reported,
    trace: output.trace,
  }
}

/** Like `JSON.parse`, this trusts what was stored, and does not check that the status is a possible one. */
export function fromFlatRun(flat: FlatRun): RunRecord {
  const record = groupedFields(flat)
  for (const field in flat) if (!knownFields.has(field)) record.extra[field] = flat[field as keyof FlatRun]
  return record
}

const knownFields = new Set(Object.keys(flatFields(groupedFields({} as FlatRun))))

function groupedFields(flat: FlatRun): RunRecord & { readonly extra: Record<string, unknown> } {
  return {
    kind: flat.kind,
    status: statusIn(flat),
    identity: {
      nonce: flat.nonce,
      stepNonce: flat.stepNonce,
      keyNonce: flat.keyNonce,
      seed: flat.seed,
      period: flat.run,
    },
    origin: {
      parent: flat.parent,
      lineage: flat.lineage,
      isScheduled: flat.isScheduled,
      owner: flat.owner,
      startedBy: flat.startedBy,
    },
    input: { text: flat.input, isUnchecked: flat.isInputUnchecked, isRaw: flat.isInputRaw },
    timing: { startMs: flat.atMs, deadlineMs: flat.deadlineMs, timeoutMs: flat.timeoutMs, dueMs: flat.dueMs },
    retention: {
      keepMs: flat.keepMs,
      isUnset: flat.isKeepUnset,
      isDefault: flat.isKeepDefault,
      inheritedMs: flat.inheritedKeepMs,
    },
    dispatch: {
      queue: flat.queue,
      priority: flat.priority,
      job: flat.job,
      worker: flat.worker,
      timer: flat.timer,
      timerMs: flat.timerMs,
      turn: flat.turn,
    },
    code: {
      version: flat.version,
      isUndecided: flat.isVersionUndecided,
      accepted: flat.accepted,
      isEncrypted: flat.isEncrypted,
    },
    replay: {
      checkedFrom: flat.checkedFrom,
      expected: flat.expected,
      cleanups: flat.cleanups,
      patches: flat.patches,
      finalAt: flat.finalAt,
    },
    repair: { resumed: flat.resumed, choices: flat.choices, hasExhaustedStep: flat.hasExhaustedStep },
    signals: { taken: flat.takenSignals, dropped: flat.droppedSignal, batches: flat.redelivered },
    output: outputIn(flat),
    effects: { locks: flat.locks, unresolved: flat.unresolved, discarded: flat.discarded },
    steps: flat.steps,
    tags: flat.tags,
    quirks: flat.quirks,
    extra: {},
  }
}

function statusIn(flat: FlatRun): RunStatus {
  return {
    state: flat.state,
    isFinal: flat.isFinal,
    stack: flat.stack,
    reason: flat.reason,
    error: flat.error,
    cause: flat.cause,
    culprit: flat.culprit,
    endMs: flat.endMs,
    result: flat.result,
    hasUnresolved: flat.hasUnresolved,
    hasKeptSignals: flat.hasKeptSignals,
    bug: flat.bug,
    parked: flat.parked === undefined ? undefined : { text: flat.parked, step: flat.parkedAt },
    sealed: flat.sealed,
  } as RunStatus
}

function outputIn(flat: FlatRun): RunRecord['output'] {
  return {
    state: flat.shared,
    stateAt: flat.sharedAt,
    isStateFromStep: flat.isSharedByStep,
    ownTags: flat.ownTags,
    tagsAt: flat.tagsAt,
    hasStream: flat.hasOutput,
    streamName: flat.outputName,
    reported: flat.reported,
    trace: flat.trace,
  }
}

import { keeps } from '../../../core/contracts/compatibility.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { isAbsent, putJson } from '../../../core/block/key-operations.ts'
import { randomId } from '../../../core/block/names.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import type { World } from '../../../core/contracts/world.ts'
import { inputText } from '../json-text.ts'
import type { Write } from './saga-jobs.ts'
import { keys, type SagaRecord, valueBytesMax } from './saga-record.ts'

export interface SagaForm {
  readonly kind: SagaRecord['kind']
  /** Where it starts. */
  readonly queue: string
  /** Throws `invalid-argument`. */
  check?(input: unknown): void
}

/** Of each handle. A parent starts its child by it. */
export const sagaForms = new WeakMap<object, SagaForm>()

/** Throws `invalid-argument` or `too-large`. */
export function newRecord(
  world: World,
  form: SagaForm,
  input: unknown,
  {
    timeout,
    keepFor = '1d',
  }: { readonly timeout?: Duration | undefined; readonly keepFor?: Duration | undefined },
): SagaRecord {
  form.check?.(input)
  const atMs = world.clock.wallMs()
  return {
    kind: form.kind,
    nonce: randomId(world, 16),
    queue: form.queue,
    atMs,
    input: inputText('input', input, valueBytesMax),
    deadlineMs: timeout === undefined ? undefined : atMs + durationArgument('timeout', timeout, 1),
    keepMs: durationArgument('keepFor', keepFor, 1_000),
    state: 'running',
    steps: [],
    rules: keeps(world, 'compensation-key') ? '0.1' : undefined,
  }
}

/** Stores the record unless its id is known. */
export function startWrite(path: string, record: SagaRecord): Write {
  return {
    compare: [isAbsent(keys.open + path), isAbsent(keys.ended + path)],
    then: [putJson(keys.open + path, record)],
  }
}

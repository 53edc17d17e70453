import type { JsonValue } from '../../../core/base/json-value.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { cellModelNames } from '../../../testing/checkers/models/by-name.ts'
import type { CellOptions } from '../../../testing/checkers/models/cell.ts'
import type { TimelineSubject } from '../../../testing/checkers/timeline.ts'
import type { HistoryFormat } from '../../../testing/history/read-history.ts'

/** The options of `althing check` that choose the model, as they were typed. */
export interface ModelFlags {
  readonly model: string
  readonly initial?: string
  readonly nilRead?: string
}

/** Converts the flags to options of a register model, leaving out those not given. Throws `invalid-argument`. */
export function cellOptionsOf({ model, initial, nilRead }: ModelFlags): CellOptions {
  if ((initial ?? nilRead) !== undefined && !cellModelNames.includes(model)) {
    const flag = initial === undefined ? '--nil-read' : '--initial'
    throw invalidArgument('--model', model, `one of ${cellModelNames.join(', ')} for ${flag}`)
  }
  if (nilRead !== undefined && nilRead !== 'empty' && nilRead !== 'unknown') {
    throw invalidArgument('--nil-read', nilRead, 'empty or unknown')
  }
  return { nilRead, ...(initial === undefined ? {} : { initial: initialValue(initial) }) }
}

function initialValue(typed: string): JsonValue {
  try {
    return typed === 'nil' ? null : (JSON.parse(typed) as JsonValue)
  } catch {
    throw invalidArgument('--initial', typed, `JSON, such as 0, null, [] or '"text"'`)
  }
}

/** Suggests a missing option that may explain a violation, since Jepsen's files lack their model's settings. */
export function hintFor(
  { blocked, longest = [] }: TimelineSubject,
  format: HistoryFormat,
  flags: ModelFlags,
): string {
  if (format === 'althing' || !cellModelNames.includes(flags.model)) return ''
  if (blocked?.output === null && flags.nilRead === undefined) {
    return 'If a read of nil means "not known", as in Knossos, add --nil-read unknown.\n'
  }
  if (longest.length > 0 || flags.initial !== undefined) return ''
  return 'If the keys had a value before the history began, give it with --initial.\n'
}

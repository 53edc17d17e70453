import type { Operation } from '../history/operation.ts'
import type { SequentialModel } from './sequential-model.ts'
import { describeOperation, layOutTimeline, type TimelineRow, type TimelineSubject } from './timeline.ts'
import { escapeXml as escaped } from './timeline-svg.ts'

/** Options for {@link drawTimelineHtml}. */
export interface TimelineHtmlOptions {
  /** The page title, such as the history's file name. */
  readonly title: string
  /** A description of the violation. */
  readonly message: string
  /** Returns the line number of an operation in the history file. */
  readonly lineOf?: (operation: Operation) => number | undefined
}

const maxRows = 1000
const maxTextCharacters = 2000
/** A longer text is folded. Its end stays visible, since that is what an append changes. */
const maxUnfoldedCharacters = 70

const style = `
:root{color-scheme:light dark;--line:#8884;--placed:light-dark(#1b6e2d,#7bd88f);--blocked:light-dark(#b71c1c,#ff8a80);--other:light-dark(#546e7a,#b0bec5)}
body{font:15px/1.5 system-ui,sans-serif;margin:1.5rem auto;padding:0 1rem;max-width:90rem;overflow-wrap:anywhere}
h1{font-size:1.3rem}
.scroll{overflow-x:auto}
table{border-collapse:collapse;width:100%;min-width:46rem}
th,td{text-align:left;padding:.3rem .6rem;border-bottom:1px solid var(--line);vertical-align:top}
th{white-space:nowrap}
td,code{font:13px/1.5 ui-monospace,monospace;white-space:pre-wrap;unicode-bidi:isolate}
tbody tr{--tone:var(--other)}
tbody tr:hover{background:#8882}
tr.placed{--tone:var(--placed)}
tr.blocked{--tone:var(--blocked);background:#e5393522}
td:first-child{color:var(--tone);font-weight:700;white-space:nowrap}
.time{width:36%}
.bar{box-sizing:border-box;height:1.2rem;min-width:4px;border:2px solid var(--tone);border-radius:4px;background:color-mix(in srgb,var(--tone) 25%,transparent)}
.open{border-style:dashed;border-right:0;border-radius:4px 0 0 4px;background:none}
summary{cursor:pointer}`

/** Renders a violation as a self-contained HTML page, without scripts. Text from the history is escaped. */
export function drawTimelineHtml<State, Op>(
  model: SequentialModel<State, Op>,
  subject: TimelineSubject,
  { title, message, lineOf }: TimelineHtmlOptions,
): string {
  const { rows, columns, hidden } = layOutTimeline(subject, maxRows)
  const states = statesAlong(model, subject.longest ?? [])
  const drawn = rows.map((row) =>
    drawRow(row, columns, row.place === undefined ? '' : (states[row.place] ?? ''), lineOf?.(row.operation)),
  )
  return `<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width,initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>Not linearizable: ${escaped(title)}</title><style>${style}</style>
<h1>Not linearizable: ${escaped(title)}</h1>
<p>By the model <code>${escaped(model.name)}</code>, ${escaped(message)}. ${describeEnd(subject.blocked, states.at(-1) ?? '')}</p>
<p>Each bar runs from a call to its return. A dashed bar has an unknown outcome. The numbers give the longest order that explains the results.</p>
<div class="scroll" tabindex="0" role="region" aria-label="Timeline"><table>
<thead><tr><th>Order<th>Process<th class="time">Time →<th>Operation<th>State after it<th>Line</thead>
<tbody>
${drawn.join('\n')}
</tbody></table></div>${hidden > 0 ? `\n<p>${hidden} more operations are not drawn.</p>` : ''}
</html>
`
}

/** The initial state, then the state after each operation. */
function statesAlong<State, Op>(model: SequentialModel<State, Op>, order: readonly Operation[]): string[] {
  let state = model.initial
  const states = [model.describeState(state)]
  for (const operation of order) {
    state = model.step(state, model.decode(operation)) ?? state
    const text = model.describeState(state)
    states.push(text.length > maxTextCharacters ? `…${text.slice(-maxTextCharacters)}` : text)
  }
  return states
}

function describeEnd(blocked: Operation | undefined, state: string): string {
  if (blocked === undefined) return ''
  const operation = `<code>${escaped(describeOperation(blocked))}</code> of process <code>${escaped(blocked.process)}</code>`
  return `<a href="#blocked">${operation}</a> has no place. The longest order ends in the state <code>${escaped(tail(state))}</code>.`
}

function drawRow(row: TimelineRow, columns: number, state: string, line: number | undefined): string {
  const { operation, from, to = columns, place, isBlocked } = row
  const percent = (span: number): string => `${((100 * span) / columns).toFixed(2)}%`
  const bar = `<div class="bar${row.to === undefined ? ' open' : ''}" style="margin-left:${percent(from)};width:${percent(to - from)}"></div>`
  const marks = isBlocked ? ' class="blocked" id="blocked"' : place === undefined ? '' : ' class="placed"'
  const label = describeOperation(operation, maxTextCharacters)
  const cells = [
    isBlocked ? 'no place' : place,
    escaped(operation.process),
    bar,
    folded(label, `${label.slice(0, 20)} `),
    folded(state),
    line,
  ]
  return `<tr${marks}>${cells.map((cell) => `<td>${cell ?? ''}</td>`).join('')}</tr>`
}

function folded(text: string, head = ''): string {
  if (text.length <= maxUnfoldedCharacters) return escaped(text)
  return `<details><summary>${escaped(head + tail(text))}</summary>${escaped(text)}</details>`
}

function tail(text: string): string {
  return text.length <= maxUnfoldedCharacters ? text : `…${text.slice(-30)}`
}

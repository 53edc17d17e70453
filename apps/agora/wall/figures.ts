import { counted, element, number, setText } from '../page/dom.js'
import type { Second, WallState } from '../src/wall/wall-state.ts'
import { compact, latency, none, percent } from './format.ts'

type Figure = readonly [label: string, value: string, note: string]

/** The large numbers at the top. `recent` are the last few seconds: rates are their mean, so that one can read them. */
export function showFigures(list: HTMLElement, state: WallState, recent: readonly Second[]): void {
  for (const [i, texts] of figuresOf(state, recent).entries()) {
    const tile =
      list.children[i] ??
      list.appendChild(
        element('div', {}, element('dt', { class: 'label' }), element('dd', {}), element('dd', {})),
      )
    for (const [j, text] of texts.entries()) setText(tile.children[j] as Element, text)
  }
}

function figuresOf({ run, agents }: WallState, recent: readonly Second[]): Figure[] {
  const now = recent.at(-1)
  const answered = recent.reduce((sum, second) => sum + second.answered, 0)
  const writes = recent.reduce((sum, second) => sum + second.writes, 0)
  return [
    [
      'Interactions / s',
      or(now && answered / recent.length, number),
      answered === 0
        ? `${compact(run.answered)} in all`
        : `${number((100 * writes) / answered)} % are writes`,
    ],
    ['Latency, p99', or(now?.p99Ms, latency), `whole run ${run.answered === 0 ? none : latency(run.p99Ms)}`],
    [
      'Availability',
      or(run.availability, percent),
      `${counted(run.errors, 'error')}, ${compact(run.slow)} slow`,
    ],
    ['Agents', or(agents.all, number), `${or(agents.awake, number)} awake`],
    ['Sessions', or(now?.online, number), `on ${or(now?.sockets, (sockets) => counted(sockets, 'socket'))}`],
  ]
}

function or(value: number | undefined, format: (value: number) => string): string {
  return value === undefined ? none : format(value)
}

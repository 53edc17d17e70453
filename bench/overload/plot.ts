import { timeoutMs } from './entry.ts'
import type { EntryResult, PhaseResult } from './run-entry.ts'
import { total } from './verdicts.ts'

interface Panel {
  readonly title: string
  readonly left: number
  readonly max: number
  read(phase: PhaseResult, capacity: number): number
}

const [width, top, bottom] = [320, 40, 280]
const panels: readonly Panel[] = [
  {
    title: 'Goodput, % of capacity',
    left: 50,
    max: 200,
    read: (phase, capacity) => (100 * total(phase, 'goodput')) / capacity,
  },
  { title: 'p99 of successful calls, ms', left: 440, max: timeoutMs, read: ({ greedy }) => greedy.p99Ms },
]

const colour = (index: number): string => `hsl(${(index * 137) % 360},70%,${index % 2 === 0 ? 32 : 46}%)`
const text = (x: number, y: number, words: string | number, anchor = 'middle', fill = '#222'): string =>
  `<text x="${x}" y="${y}" text-anchor="${anchor}" fill="${fill}">${words}</text>`

/** An SVG of goodput and p99 over the load that was really offered. */
export function plot(results: readonly EntryResult[]): string {
  return [
    '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 900 330" font-family="sans-serif" font-size="13">',
    '<rect width="900" height="330" fill="#fff"/>',
    ...panels.flatMap((panel) => draw(panel, results)),
    ...results.map(({ name }, index) => text(785, top + 5 + 18 * index, name, 'start', colour(index))),
    '</svg>\n',
  ].join('\n')
}

function draw(panel: Panel, results: readonly EntryResult[]): string[] {
  const { title, left, max } = panel
  const x = (times: number) => Math.round(left + (width * Math.log(Math.max(1, times * 2))) / Math.log(20))
  const y = (value: number) => Math.round(bottom - (bottom - top) * Math.min(1, value / max))
  return [
    text(left + width / 2, 22, title),
    text(left + width / 2, bottom + 40, 'Offered load, times capacity'),
    ...[0.5, 1, 3, 10].map((times) => text(x(times), bottom + 18, times)),
    ...[0, 0.25, 0.5, 0.75, 1].flatMap((share) => [
      `<path d="M${left} ${y(share * max)}h${width}" stroke="#ddd"/>`,
      text(left - 6, y(share * max) + 4, share * max, 'end'),
    ]),
    ...results.map(({ phases, capacity }, index) => {
      const points = phases
        .filter(({ kind }) => kind === 'steady')
        .map((phase) => `${x(total(phase, 'offered') / capacity)},${y(panel.read(phase, capacity))}`)
      return `<polyline points="${points.join(' ')}" fill="none" stroke="${colour(index)}" stroke-width="2"/>`
    }),
  ]
}

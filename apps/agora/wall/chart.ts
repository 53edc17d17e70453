import uPlot from 'uplot'
import { element, setText } from '../page/dom.js'
import type { ClusterEvent, Second } from '../src/wall/wall-state.ts'
import { clock, compact, eventText, eventTone, none } from './format.ts'

export interface Line {
  readonly label: string
  readonly of: Exclude<keyof Second, 'at'>
  /** The name of a colour of the style sheet. */
  readonly color: string
  readonly isDashed?: boolean
}

export interface ChartSpec {
  readonly title: string
  readonly lines: readonly Line[]
  readonly format: (value: number) => string
  /** A large chart names the events that it marks. */
  readonly size: 'large' | 'wide' | 'half'
  /** For values that a fault makes a thousand times larger. */
  readonly isLogarithmic?: boolean
}

export interface Shown {
  /** One for each second from `from` to `to`; `undefined` where no report came. */
  readonly seconds: readonly (Second | undefined)[]
  readonly from: number
  readonly to: number
  readonly events: readonly ClusterEvent[]
}

const decades = [0.1, 1, 10, 100, 1_000, 10_000, 100_000]
const labelRows = 3
const labelHeight = 12

/** One live chart. Its key gives the newest values, or those under the pointer. */
export class Chart {
  readonly #spec: ChartSpec
  readonly #place = element('div', { class: 'plot', 'aria-hidden': 'true' })
  readonly #values: readonly HTMLElement[]
  readonly #plot: uPlot
  #shown: Shown = { seconds: [], from: 0, to: 1, events: [] }
  #colors = new Map<string, string>()

  constructor(parent: Element, spec: ChartSpec) {
    this.#spec = spec
    this.#values = spec.lines.map(() => element('b', {}, none))
    const keys = spec.lines.map(({ label, color }, i) =>
      element('span', { class: 'lit', 'data-tone': color }, `${label} `, this.#values[i]),
    )
    const caption = element('figcaption', {}, element('h3', {}, spec.title), ...keys)
    parent.append(element('figure', { class: `card ${spec.size}` }, caption, this.#place))
    this.#plot = new uPlot(this.#options(), [[], ...spec.lines.map(() => [])], this.#place)
    new ResizeObserver(() => this.#plot.setSize(this.#size())).observe(this.#place)
    matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => {
      this.#colors = new Map()
      this.#plot.redraw()
    })
  }

  show(shown: Shown): void {
    this.#shown = shown
    const columns = this.#spec.lines.map(({ of }) => shown.seconds.map((second) => second?.[of] ?? null))
    this.#plot.setData([shown.seconds.map((_, i) => shown.from + i), ...columns])
    this.#showValues()
  }

  #showValues(): void {
    const { seconds } = this.#shown
    const pointed = this.#plot?.cursor.idx
    const second = typeof pointed === 'number' ? seconds[pointed] : seconds.slice(-5).findLast(Boolean)
    for (const [i, { of }] of this.#spec.lines.entries()) {
      const value = second?.[of]
      setText(this.#values[i] as HTMLElement, value === undefined ? none : this.#spec.format(value))
    }
  }

  #size(): { width: number; height: number } {
    return { width: this.#place.clientWidth, height: this.#place.clientHeight }
  }

  /** A canvas knows neither variables nor `light-dark()`, so the browser works the colour out on an element. */
  #color(name: string): string {
    if (!this.#colors.has(name)) {
      this.#place.style.color = `var(--${name})`
      this.#colors.set(name, getComputedStyle(this.#place).color)
    }
    return this.#colors.get(name) as string
  }

  #options(): uPlot.Options {
    const { lines, isLogarithmic } = this.#spec
    const axis = {
      stroke: () => this.#color('dim'),
      font: '11px system-ui, sans-serif',
      ticks: { show: false },
    }
    const y: uPlot.Scale = isLogarithmic
      ? {
          distr: 3,
          range: (_, min, max) => [min < 1 ? 0.1 : 1, 10 ** Math.ceil(Math.log10(Math.max(100, max)))],
        }
      : { range: (_, __, max) => [0, Math.max(4, max * 1.1)] }
    return {
      ...this.#size(),
      padding: [this.#spec.size === 'large' ? 4 + labelRows * labelHeight : 12, 24, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false }, points: { show: false }, sync: { key: 'wall' } },
      hooks: { draw: [(plot) => this.#markEvents(plot)], setCursor: [() => this.#showValues()] },
      scales: { x: { range: () => [this.#shown.from, this.#shown.to] }, y },
      axes: [
        {
          ...axis,
          size: 24,
          space: 80,
          grid: { show: false },
          incrs: [15, 30, 60, 120, 300, 600, 900],
          values: (_, times) => times.map((at) => clock(at * 1_000)),
        },
        {
          ...axis,
          size: 40,
          space: 26,
          grid: { stroke: () => this.#color('line'), width: 1 },
          ...(isLogarithmic
            ? { splits: (_, __, min, max) => decades.filter((at) => at >= min && at <= max) }
            : {}),
          filter: (_, values) => values,
          values: (_, values) => values.map((value) => compact(value)),
        },
      ],
      series: [
        {},
        ...lines.map(({ color, isDashed }, i) => ({
          stroke: () => this.#color(color),
          width: isDashed ? 1 : 1.75,
          points: { show: false },
          ...(isDashed ? { dash: [3, 3] } : {}),
          ...(i === 0 ? { fill: () => this.#color(color).replace(')', ', 0.09)') } : {}),
        })),
      ],
    }
  }

  #markEvents(plot: uPlot): void {
    const { ctx, bbox } = plot
    const scale = devicePixelRatio
    const { events, from, to } = this.#shown
    // Where the free room ends in each row of labels. The newest events get theirs first.
    const freeUntil = new Array<number>(this.#spec.size === 'large' ? labelRows : 0).fill(Infinity)
    ctx.save()
    ctx.font = `600 ${11 * scale}px system-ui, sans-serif`
    ctx.textAlign = 'right'
    ctx.textBaseline = 'top'
    for (const event of events.filter(({ atMs }) => atMs >= from * 1_000).reverse()) {
      const x = Math.round(plot.valToPos(Math.min(to, event.atMs / 1_000), 'x', true))
      const left = x - ctx.measureText(eventText(event)).width - 10 * scale
      // A new leader follows a fault at once, and would take the room of its label.
      const row = left < 0 || event.kind === 'leads' ? -1 : freeUntil.findIndex((end) => x < end)
      const top = row < 0 ? bbox.top : (4 + row * labelHeight) * scale
      ctx.fillStyle = this.#color(eventTone(event))
      ctx.globalAlpha = 0.6
      ctx.fillRect(x, top, scale, bbox.top + bbox.height - top)
      ctx.globalAlpha = 1
      if (row < 0) continue
      ctx.fillText(eventText(event), x - 4 * scale, top)
      freeUntil.fill(left, 0, row + 1)
    }
    ctx.restore()
  }
}

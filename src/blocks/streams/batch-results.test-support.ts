// What each operator must give, computed naively from whole topics. It shares no code with the operators.

export interface Reading {
  readonly id: number
  readonly key: string
  readonly timeMs: number
  readonly value: number
}

/** `clockMs`: its time, or the watermark of its partition when it came, if that was later. */
export interface Arrived extends Reading {
  readonly clockMs: number
}

export interface Spans {
  readonly size: number
  readonly every: number
  readonly lateness: number
  readonly within: number
}

/** In the order of their clocks, and then of their partitions and offsets. Readings with a negative id only move the watermark. */
export function arrived(partitions: readonly (readonly Reading[])[], maxDelayMs: number): Arrived[] {
  const all = partitions.flatMap((readings) =>
    readings.map((reading, offset) => {
      const newestMs = Math.max(0, ...readings.slice(0, offset).map(({ timeMs }) => timeMs))
      return { ...reading, clockMs: Math.max(reading.timeMs, newestMs - maxDelayMs) }
    }),
  )
  return inOrder(all.filter(({ id }) => id >= 0))
}

export function inOrder(events: readonly Arrived[]): Arrived[] {
  return events.toSorted((a, b) => a.clockMs - b.clockMs)
}

const sum = (events: readonly Reading[]): number => events.reduce((total, { value }) => total + value, 0)

function byKey(events: readonly Arrived[]): [string, Arrived[]][] {
  const keys = [...new Set(events.map(({ key }) => key))]
  return keys.map((key) => [key, events.filter((event) => event.key === key)])
}

function windowStarts(timeMs: number, { size, every }: Spans): number[] {
  const all = Array.from({ length: size }, (_, agoMs) => timeMs - agoMs)
  return all.filter((startMs) => startMs % every === 0)
}

export function windowSums(events: readonly Arrived[], spans: Spans): string[] {
  return byKey(events).flatMap(([key, own]) =>
    [...new Set(own.flatMap(({ timeMs }) => windowStarts(timeMs, spans)))].flatMap((startMs) => {
      const endMs = startMs + spans.size
      const taken = own.filter(
        ({ timeMs, clockMs }) => startMs <= timeMs && timeMs < endMs && clockMs < endMs + spans.lateness,
      )
      const onTime = taken.filter(({ clockMs }) => clockMs < endMs).length
      const results = taken.map((_, i) => `${key} ${startMs} ${endMs} ${sum(taken.slice(0, i + 1))}`)
      return results.flatMap((result, i) => (i + 1 < onTime ? [] : i < onTime ? result : `${result} update`))
    }),
  )
}

export function lateForWindows(events: readonly Arrived[], spans: Spans): string[] {
  const isLate = ({ timeMs, clockMs }: Arrived): boolean => {
    const starts = windowStarts(timeMs, spans)
    return starts.length > 0 && starts.every((startMs) => startMs + spans.size + spans.lateness <= clockMs)
  }
  return events.filter(isLate).map(({ id }) => `late ${id}`)
}

/** The two keys with the highest sums in each tumbling window, and those level with the second. */
export function leaders(events: readonly Arrived[], spans: Spans): string[] {
  const sums = windowSums(events, { ...spans, every: spans.size, lateness: 0 }).map((text) => text.split(' '))
  return [...new Set(sums.map(([, startMs]) => startMs))].map((start) => {
    const rivals = sums.filter(([, startMs]) => startMs === start)
    const best = rivals.filter(
      (one) => rivals.filter((other) => Number(other[3]) > Number(one[3])).length < 2,
    )
    const sorted = best.sort((a, b) => Number(b[3]) - Number(a[3]) || (String(a[0]) < String(b[0]) ? -1 : 1))
    return `${start} ${sorted.map(([key]) => key).join()}`
  })
}

export function sessionSums(events: readonly Arrived[], { size: gapMs, lateness }: Spans): string[] {
  const results: string[] = []
  for (const [key, own] of byKey(events)) {
    let sessions: { startMs: number; endMs: number; total: number; isOut: boolean; isUpdate: boolean }[] = []
    const close = (clockMs: number): void => {
      for (const session of sessions.filter(({ endMs, isOut }) => !isOut && endMs <= clockMs)) {
        const { startMs, endMs, total, isUpdate } = session
        results.push(`${key} ${startMs} ${endMs} ${total}${isUpdate ? ' update' : ''}`)
        session.isOut = true
      }
      sessions = sessions.filter(({ endMs }) => endMs + lateness > clockMs)
    }
    for (const { id, timeMs, clockMs, value } of own) {
      close(clockMs)
      const met = sessions.filter(({ startMs, endMs }) => startMs < timeMs + gapMs && timeMs < endMs)
      const endMs = Math.max(timeMs + gapMs, ...met.map((each) => each.endMs))
      if (endMs + lateness <= clockMs) {
        results.push(`late ${id}`)
        continue
      }
      sessions = sessions.filter((each) => !met.includes(each))
      sessions.push({
        startMs: Math.min(timeMs, ...met.map(({ startMs }) => startMs)),
        endMs,
        total: met.reduce((all, { total }) => all + total, value),
        isOut: false,
        isUpdate: endMs <= clockMs || met.some(({ isOut, isUpdate }) => isOut || isUpdate),
      })
      close(clockMs)
    }
    close(Number.POSITIVE_INFINITY)
  }
  return results
}

export function runningSums(events: readonly Arrived[], { size: ttlMs }: Spans): string[] {
  return byKey(events).flatMap(([key, own]) => {
    let total = 0
    return own.map(({ clockMs, value }, i) => {
      total = value + (clockMs - (own[i - 1]?.clockMs ?? 0) < ttlMs ? total : 0)
      return `${key} ${total}`
    })
  })
}

export function distinctOnes(events: readonly Arrived[], { size: withinMs }: Spans): string[] {
  const passed: Arrived[] = []
  return events.flatMap((event) => {
    if (event.timeMs + withinMs <= event.clockMs) return `late ${event.id}`
    if (passed.some(({ key, timeMs }) => key === event.key && Math.abs(timeMs - event.timeMs) < withinMs))
      return []
    passed.push(event)
    return `${event.id}`
  })
}

/** Each event sets a timer, which tells the ids that its key has had by then. */
export function timerReports(events: readonly Arrived[], { within }: Spans): string[] {
  return byKey(events).flatMap(([key, own]) =>
    [...new Set(own.map(({ timeMs, clockMs }) => Math.max(clockMs, timeMs + within)))].map((atMs) => {
      const ids = own.filter(({ clockMs }) => clockMs <= atMs).map(({ id }) => id)
      return `${key} ${atMs} ${ids.slice(-3).join()}`
    }),
  )
}

export function pairs(
  sides: readonly (readonly Arrived[])[],
  { within }: Spans,
  outer: readonly number[],
): string[] {
  const isLate = ({ timeMs, clockMs }: Arrived): boolean => timeMs + within < clockMs
  const [left = [], right = []] = sides.map((events) => events.filter((event) => !isLate(event)))
  const partners = (one: Arrived, others: readonly Arrived[]): Arrived[] =>
    others.filter(({ key, timeMs }) => key === one.key && Math.abs(timeMs - one.timeMs) <= within)
  const alone = (own: readonly Arrived[], others: readonly Arrived[]): Arrived[] =>
    own.filter((one) => partners(one, others).every(({ clockMs }) => clockMs > one.timeMs + within))
  return [
    ...sides
      .flat()
      .filter(isLate)
      .map(({ id }) => `late ${id}`),
    ...left.flatMap((one) => partners(one, right).map(({ id }) => `${one.id} ${id}`)),
    ...(outer.includes(0) ? alone(left, right).map(({ id }) => `${id} undefined`) : []),
    ...(outer.includes(1) ? alone(right, left).map(({ id }) => `undefined ${id}`) : []),
  ]
}

/** A row with the value 0 deletes. An event is late when its key has had more than eight newer rows. */
export function lookups(events: readonly Arrived[], table: readonly Arrived[]): string[] {
  return events.map(({ id, key, timeMs, clockMs }) => {
    const known = table.filter((row) => row.key === key && row.clockMs <= clockMs)
    if (known.filter((row) => row.timeMs > timeMs).length > 8) return `late ${id}`
    const row = known
      .filter((each) => each.timeMs <= timeMs)
      .sort((a, b) => a.timeMs - b.timeMs)
      .at(-1)
    return `${id} ${row?.value === 0 ? undefined : row?.id}`
  })
}

import { element, find, number, setText } from '../page/dom.js'
import type { ClusterEvent, Fault, Second, WallState } from '../src/wall/wall-state.ts'
import { Chart, type ChartSpec } from './chart.ts'
import { showFigures } from './figures.ts'
import { clock, eventText, eventTone, latency } from './format.ts'
import { ProcessList, stateOf } from './process-list.ts'
import { showThinking } from './thinking.ts'

const specs: readonly ChartSpec[] = [
  {
    title: 'Interactions a second',
    size: 'large',
    format: number,
    lines: [
      { label: 'answered', of: 'answered', color: 'first' },
      { label: 'writes', of: 'writes', color: 'second' },
      { label: 'due', of: 'due', color: 'dim', isDashed: true },
    ],
  },
  {
    title: 'Latency in ms',
    size: 'wide',
    format: latency,
    isLogarithmic: true,
    lines: [
      { label: 'p99', of: 'p99Ms', color: 'first' },
      { label: 'p50', of: 'p50Ms', color: 'second' },
    ],
  },
  {
    title: 'Failures',
    size: 'half',
    format: number,
    lines: [
      { label: 'retries', of: 'retries', color: 'warn' },
      { label: 'slow', of: 'slow', color: 'first' },
      { label: 'errors', of: 'errors', color: 'bad' },
    ],
  },
  {
    title: 'Online',
    size: 'half',
    format: number,
    lines: [
      { label: 'sessions', of: 'online', color: 'first' },
      { label: 'sockets', of: 'sockets', color: 'second' },
    ],
  },
]

const secondsKept = 1_800
/** Late reports change the last seconds, so these are asked for again. */
const revisedSeconds = 35
const eventsShown = 6

const view = {
  status: find('#status', HTMLElement),
  problem: find('#problem', HTMLElement),
  window: find('#window', HTMLSelectElement),
  events: find('#events', HTMLElement),
}
const charts = specs.map((spec) => new Chart(find('#charts', HTMLElement), spec))
const processes = new ProcessList(find('#processes', HTMLElement), (name, fault) => void act(name, fault))
const seconds = new Map<number, Second>()
let state: WallState | undefined

async function refresh(): Promise<void> {
  const since = state === undefined ? 0 : Math.floor(state.nowMs / 1_000) - revisedSeconds
  let answer: WallState
  try {
    const reply = await fetch(`/state?since=${since}`, { signal: AbortSignal.timeout(5_000) })
    if (!reply.ok) throw new Error(reply.statusText)
    answer = (await reply.json()) as WallState
  } catch {
    document.body.classList.add('stale')
    return say('The wall does not answer. Trying again…', 'bad')
  }
  document.body.classList.remove('stale')
  state = answer
  for (const second of answer.seconds) seconds.set(second.at, second)
  for (const at of seconds.keys()) if (at < answer.nowMs / 1_000 - secondsKept) seconds.delete(at)
  show(answer)
}

function show(state: WallState): void {
  const to = Math.floor(state.nowMs / 1_000)
  const from = to - Number(view.window.value)
  const shown = Array.from({ length: to - from + 1 }, (_, i) => seconds.get(from + i))
  const recent = shown.slice(-7).filter((second) => second !== undefined)
  for (const chart of charts) chart.show({ seconds: shown, from, to, events: state.events })
  showFigures(find('#figures', HTMLElement), state, recent)
  showThinking(state.thinking)
  processes.show(state.processes ?? [])
  find('#unsupervised', HTMLElement).hidden = state.processes !== undefined
  showEvents(state.events)
  showStatus(state, recent.length > 0)
  for (const [id, link] of Object.entries(state.links)) {
    // The console's token comes in this page's address, because anyone on this machine can read the state.
    const href = id === 'console' ? link + location.hash.slice(1) : link
    Object.assign(find(`#${id}`, HTMLAnchorElement), { href, hidden: false })
  }
}

function showStatus({ processes = [] }: WallState, hasLoad: boolean): void {
  const troubled = processes.filter((process) => stateOf(process)[1] !== 'good')
  const nodes = processes.filter(({ kind }) => kind === 'node')
  if (nodes.length > 0 && 2 * nodes.filter(({ state }) => state === 'running').length <= nodes.length)
    say('Too few nodes run: nothing can be stored', 'bad')
  else if (troubled.length > 0)
    say(troubled.map((each) => `${each.name}: ${stateOf(each)[0]}`).join(', '), 'warn')
  else if (hasLoad) say(processes.length > 0 ? 'Everything is up' : 'The load is running', 'good')
  else say('No load is reporting', 'dim')
}

function say(text: string, tone: string): void {
  view.status.dataset.tone = tone
  setText(view.status, text)
}

function showEvents(events: readonly ClusterEvent[]): void {
  find('#calm', HTMLElement).hidden = events.length > 0
  const newest = events.slice(-eventsShown).reverse()
  const key = JSON.stringify(newest)
  if (view.events.dataset.key === key) return
  view.events.dataset.key = key
  view.events.replaceChildren(
    ...newest.map((event) =>
      element(
        'li',
        { class: 'lit', 'data-tone': eventTone(event) },
        eventText(event),
        element('time', {}, clock(event.atMs)),
      ),
    ),
  )
}

async function act(name: string, fault: Fault): Promise<void> {
  let problem = ''
  try {
    const reply = await fetch(`/processes/${name}/${fault}`, { method: 'POST' })
    if (!reply.ok) problem = ((await reply.json()) as { error: Error }).error.message
  } catch {
    problem = 'the wall does not answer'
  }
  view.problem.hidden = problem === ''
  setText(view.problem, `Could not ${fault} ${name}: ${problem}.`)
  await refresh()
}

view.window.value = new URLSearchParams(location.search).get('seconds') ?? ''
if (view.window.value === '') view.window.selectedIndex = 0
view.window.addEventListener('change', () => {
  history.replaceState(null, '', `?seconds=${view.window.value}`)
  if (state !== undefined) show(state)
})

for (;;) {
  const second = new Promise((resolve) => setTimeout(resolve, 1_000))
  await Promise.all([second, document.hidden ? undefined : refresh()])
}

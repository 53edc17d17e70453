import { useState } from 'preact/hooks'
import type { ServiceLink } from '../../api/types.ts'
import { Badge } from '../../parts/badge.tsx'
import { Empty, Panel } from '../../parts/panel.tsx'
import { numbers, Table } from '../../parts/table.tsx'
import { addressOfSearch } from '../../route.ts'
import { formatCount, formatLatency } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { type MapPlace, mapLayout } from './map-layout.ts'
import { t } from './text.ts'

const box = { width: 150, height: 34 }
const step = { x: 250, y: 54 }
const margin = 12
/** With more calls than these, figures stand only at those of the chosen service. */
const maxCounters = 12
const nameShownMax = 18
const rowsShownMax = 20

/** Who calls whom: as a picture, and as a table that says the same. */
export function ServiceMap({ links }: { readonly links: readonly ServiceLink[] }) {
  const [chosen, setChosen] = useState<string>()
  const isMeant = ({ from, to }: ServiceLink): boolean =>
    chosen === undefined || from === chosen || to === chosen
  if (links.length === 0)
    return (
      <Panel title={t('map')}>
        <Empty text={t('noCalls')} />
      </Panel>
    )
  return (
    <Panel title={t('map')} note={t('mapNote')}>
      <Picture
        links={links}
        isMeant={isMeant}
        chosen={chosen}
        onChoose={(name) => setChosen(name === chosen ? undefined : name)}
      />
      <Calls links={links.filter(isMeant)} />
    </Panel>
  )
}

interface PictureProps {
  readonly links: readonly ServiceLink[]
  readonly isMeant: (link: ServiceLink) => boolean
  readonly chosen: string | undefined
  readonly onChoose: (name: string) => void
}

function Picture({ links, isMeant, chosen, onChoose }: PictureProps) {
  const places = mapLayout(links)
  const byName = new Map(places.map((place) => [place.name, place]))
  const width = xOf({ column: Math.max(...places.map(({ column }) => column)) }) + box.width + 60 + margin
  const height = yOf({ row: Math.max(...places.map(({ row }) => row)) }) + box.height + margin
  const maxCalls = Math.max(...links.map(({ calls }) => calls))
  const hasFigures = chosen !== undefined || links.length <= maxCounters
  return (
    <div class="table-scroll">
      <svg class="service-map" width={width} height={height} role="group" aria-label={t('map')}>
        {links.map((link) => {
          const [from, to] = [byName.get(link.from), byName.get(link.to)]
          if (from === undefined || to === undefined) return null
          const [x1, y1] = [xOf(from) + box.width, yOf(from) + box.height / 2]
          // A call to the same column or back arrives from the right.
          const isForward = to.column > from.column
          const [x2, y2] = [xOf(to) + (isForward ? 0 : box.width), yOf(to) + box.height / 2]
          const isShown = isMeant(link)
          return (
            <g
              key={`${link.from} ${link.to}`}
              class={`${link.failed > 0 ? 'bad' : ''} ${isShown ? '' : 'faint'}`}
            >
              <path
                d={`M${x1} ${y1} C${x1 + 60} ${y1} ${x2 + (isForward ? -60 : 60)} ${y2} ${x2} ${y2}`}
                stroke-width={1 + (3 * link.calls) / maxCalls}
              />
              {hasFigures && isShown ? (
                <text x={(x1 + x2) / 2} y={(y1 + y2) / 2 - 5} text-anchor="middle">
                  {figuresOf(link)}
                </text>
              ) : null}
            </g>
          )
        })}
        {places.map((place) => (
          <Service
            key={place.name}
            place={place}
            isChosen={place.name === chosen}
            onChoose={() => onChoose(place.name)}
          />
        ))}
      </svg>
    </div>
  )
}

function xOf({ column }: Pick<MapPlace, 'column'>): number {
  return margin + column * step.x
}

function yOf({ row }: Pick<MapPlace, 'row'>): number {
  return margin + row * step.y
}

function figuresOf({ calls, p50Ms }: ServiceLink): string {
  return `${formatCount(calls, locale.value)} × ${formatLatency(p50Ms, locale.value)}`
}

interface ServiceProps {
  readonly place: MapPlace
  readonly isChosen: boolean
  readonly onChoose: () => void
}

function Service({ place, isChosen, onChoose }: ServiceProps) {
  const { name } = place
  const [x, y] = [xOf(place), yOf(place)]
  const isLong = name.length > nameShownMax
  return (
    <g
      class={isChosen ? 'service chosen' : 'service'}
      role="button"
      tabIndex={0}
      aria-pressed={isChosen}
      onClick={onChoose}
      onKeyDown={(event) => event.key === 'Enter' && onChoose()}
    >
      <title>{name}</title>
      <rect x={x} y={y} width={box.width} height={box.height} rx={6} />
      <text x={x + box.width / 2} y={y + box.height / 2 + 4} text-anchor="middle">
        {isLong ? `${name.slice(0, nameShownMax - 1)}…` : name}
      </text>
    </g>
  )
}

function Calls({ links }: { readonly links: readonly ServiceLink[] }) {
  return (
    <div class="table-scroll">
      <Table
        test="calls"
        heads={[t('from'), t('to'), numbers(t('calls')), numbers(t('failed')), numbers(t('p50'))]}
      >
        {links.slice(0, rowsShownMax).map(({ from, to, calls, failed, p50Ms }) => (
          <tr key={`${from} ${to}`}>
            <td class="break">{from}</td>
            <td class="break">
              <a href={addressOfSearch('traces', { service: to })}>{to}</a>
            </td>
            <td class="number">{formatCount(calls, locale.value)}</td>
            <td class="number">
              {failed > 0 ? <Badge tone="bad">{formatCount(failed, locale.value)}</Badge> : 0}
            </td>
            <td class="number nowrap">{formatLatency(p50Ms, locale.value)}</td>
          </tr>
        ))}
      </Table>
      {links.length > rowsShownMax ? (
        <p class="panel-body dim">{t('moreCalls', { count: links.length - rowsShownMax })}</p>
      ) : null}
    </div>
  )
}

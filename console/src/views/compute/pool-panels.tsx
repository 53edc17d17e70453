import type { ComputeStatus, WorkerStatus } from '../../../../src/blocks/compute/pool-view.ts'
import type { StageProgress } from '../../../../src/blocks/compute/records.ts'
import type { ResourceName } from '../../../../src/blocks/compute/resources.ts'
import { Badge } from '../../parts/badge.tsx'
import { ListPanel } from '../../parts/list-panel.tsx'
import { QuotaBar } from '../../parts/quota-bar.tsx'
import { formatLatency, formatMoment, formatPercent } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { amount } from './amount.ts'
import { t } from './text.ts'

export function Workers({ workers }: ComputeStatus) {
  const percent = (share: number): string => formatPercent(share, locale.value)
  return (
    <ListPanel
      title={t('workers')}
      test="workers"
      items={workers.toSorted((a, b) => b.alarms.length - a.alarms.length)}
      keyOf={({ id }) => id}
      columns={[
        [t('worker'), (worker) => <WorkerName {...worker} />, 'break'],
        [t('tasks'), ({ running }) => running, 'number'],
        [t('cpu'), (worker) => <Use {...worker} of="cpu" />],
        [t('memory'), (worker) => <Use {...worker} of="memory" />],
        [t('disk'), ({ measured, capacity }) => percent(measured.use.disk / capacity.disk), 'number'],
        [t('network'), ({ measured }) => amount('network', measured.use.network), 'number'],
        [
          t('loop'),
          ({ measured }) => `${formatLatency(measured.loopDelayMs, locale.value)}, ${percent(measured.heap)}`,
          'number',
        ],
      ]}
    />
  )
}

function WorkerName({ id, zone, labels, alarms, isDraining }: WorkerStatus) {
  return (
    <>
      {id} {isDraining ? <Badge tone="plain">{t('draining')}</Badge> : null}
      {alarms.map((alarm) => (
        <Badge key={alarm} tone="warn">
          {alarm === 'heap' || alarm === 'event-loop' ? t(alarm) : t('high', { what: t(alarm) })}
        </Badge>
      ))}
      <div class="dim">
        {[zone ?? [], Object.entries(labels).map((label) => label.join('='))].flat().join(', ')}
      </div>
    </>
  )
}

function Use({ of, measured, capacity, promised }: WorkerStatus & { readonly of: ResourceName }) {
  return (
    <>
      <QuotaBar share={measured.use[of] / capacity[of]} />
      <span class="dim">
        {t('promised', { part: amount(of, promised[of]), whole: amount(of, capacity[of]) })}
      </span>
    </>
  )
}

export function Tasks({ tasks, tenants, state }: ComputeStatus & { readonly state: 'waiting' | 'running' }) {
  const shown = tasks.filter((task) => task.state === state)
  const all = tenants.reduce((sum, tenant) => sum + tenant[state], 0)
  return (
    <ListPanel
      title={t(state)}
      note={all > shown.length ? t('oldest', { shown: shown.length, all }) : undefined}
      test={state}
      items={shown}
      keyOf={({ id }) => id}
      columns={[
        [t('task'), ({ id }) => <a href={`#/compute/${encodeURIComponent(id)}`}>{id}</a>, 'break'],
        [t('name'), ({ name }) => name, 'break'],
        [t('tenant'), ({ tenant }) => tenant, 'break'],
        [
          t('needs'),
          ({ needs }) => needs && `${amount('cpu', needs.cpu)}, ${amount('memory', needs.memory)}`,
        ],
        [t('since'), ({ sinceMs }) => formatMoment(sinceMs, locale.value)],
        [
          t(state === 'waiting' ? 'why' : 'worker'),
          ({ reason, workers }) => (reason === undefined ? workers.join(', ') : t(reason)),
        ],
      ]}
    />
  )
}

export function Jobs({ jobs }: ComputeStatus) {
  return (
    <ListPanel
      title={t('jobs')}
      test="jobs"
      items={jobs}
      keyOf={({ id }) => id}
      columns={[
        [t('name'), ({ name }) => name, 'break'],
        [t('since'), ({ atMs }) => formatMoment(atMs, locale.value)],
        ['Map', ({ stages: [map] }) => map && <Stage {...map} />],
        ['Reduce', ({ stages: [, reduce] }) => reduce && <Stage {...reduce} />],
      ]}
    />
  )
}

function Stage({ done, tasks, bytes, repeated }: StageProgress) {
  return (
    <>
      <QuotaBar share={done / Math.max(1, tasks)} isProgress />
      <span class="dim">{t('stage', { done, tasks, repeated, bytes: amount('disk', bytes) })}</span>
    </>
  )
}

export function Services({ services }: ComputeStatus) {
  return (
    <ListPanel
      title={t('services')}
      test="services"
      items={services}
      keyOf={({ name }) => name}
      columns={[
        [t('name'), ({ name }) => name, 'break'],
        [
          t('running'),
          ({ running, wanted }) => (
            <Badge tone={running < wanted ? 'warn' : 'ok'}>{`${running} / ${wanted}`}</Badge>
          ),
        ],
        [t('restarts'), ({ restarts }) => restarts, 'number'],
      ]}
    />
  )
}

export function Tenants({ tenants, settings }: ComputeStatus) {
  return (
    <ListPanel
      title={t('tenants')}
      note={t('policy', { policy: settings.policy })}
      test="tenants"
      items={tenants}
      keyOf={({ name }) => name}
      columns={[
        [t('tenant'), ({ name }) => name, 'break'],
        [t('share'), ({ share }) => <QuotaBar share={share} isProgress />],
        [t('running'), ({ running }) => running, 'number'],
        [t('waiting'), ({ waiting }) => waiting, 'number'],
      ]}
    />
  )
}

import type { ShardsStatus, ShardStatus } from '../../api/types.ts'
import { Badge, Label } from '../../parts/badge.tsx'
import { ListPanel } from '../../parts/list-panel.tsx'
import { ShareBar } from '../../parts/share-bar.tsx'
import { formatLatency, none } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { count, size } from '../topics/figures.ts'
import { stalenessOf } from './copies.ts'
import type { Order } from './shard-dialogs.tsx'
import { t } from './text.ts'

interface ShardTableProps {
  readonly store: ShardsStatus
  readonly onOrder: (order: Order) => void
}

export function ShardTable({ store, onOrder }: ShardTableProps) {
  const { settings, shards } = store
  const maxCalls = Math.max(...shards.map(({ callsPerSecond }) => callsPerSecond))
  return (
    <ListPanel
      title={t('title')}
      note={t('staleMeaning')}
      test="shards"
      items={shards}
      keyOf={({ id }) => String(id)}
      columns={[
        [
          t('shard'),
          (shard) => (
            <>
              <strong>{shard.id}</strong> <ShardBadges shards={[shard]} />{' '}
              {shard.replication === settings.replication ? null : (
                <Label>{t(`style.${shard.replication}`)}</Label>
              )}
            </>
          ),
        ],
        [t('holds'), ({ holds }) => <span class="mono">{holds}</span>, 'break'],
        [t('keys'), ({ keys }) => count(keys), 'number'],
        [t('size'), ({ bytes }) => size(bytes), 'number nowrap'],
        [t('calls'), ({ callsPerSecond }) => <ShareBar count={callsPerSecond} max={maxCalls} />],
        [t('stale'), stalenessText],
        [t('actions'), (shard) => <Actions store={store} shard={shard} onOrder={onOrder} />],
      ]}
    />
  )
}

/** What is unusual about any of these shards. */
export function ShardBadges({ shards }: { readonly shards: readonly ShardStatus[] }) {
  const reports = shards.flatMap(({ copies }) => copies.map(({ report }) => report))
  return (
    <>
      {reports.includes(undefined) ? <Badge tone="bad">{t('someSilent')}</Badge> : null}{' '}
      {reports.some((each) => each?.hasQuorum === false) ? <Badge tone="warn">{t('someCut')}</Badge> : null}{' '}
      {shards.some(({ isHot }) => isHot) ? <Badge tone="warn">{t('hot')}</Badge> : null}{' '}
      {shards.some(({ isMoving }) => isMoving) ? <Badge tone="accent">{t('moving')}</Badge> : null}
    </>
  )
}

function Actions({ store, shard, onOrder }: ShardTableProps & { readonly shard: ShardStatus }) {
  const isFixed = shard.replication === 'quorum' || shard.replication === 'multi-primary'
  const kinds = isFixed ? (['move'] as const) : (['split', 'merge', 'move'] as const)
  return (
    <span class="shard-chips">
      {kinds.map((kind) => (
        <button
          key={kind}
          class="button small"
          type="button"
          aria-label={t(`${kind}Title`, { shard: shard.id })}
          disabled={store.transfers.length > 0 || (kind === 'merge' && store.shards.length === 1)}
          onClick={() => onOrder({ kind, shard })}
        >
          {t(kind)}
        </button>
      ))}
    </span>
  )
}

function stalenessText(shard: ShardStatus): string {
  const { checked, stale, behindMsMax } = stalenessOf(shard)
  if (checked === 0) return none
  const time = formatLatency(behindMsMax, locale.value)
  return t(stale === 0 ? 'staleNone' : 'staleSome', { stale: count(stale), checked: count(checked), time })
}

import { Field } from '../../parts/field.tsx'
import { Segments } from '../../parts/segments.tsx'
import { t } from './text.ts'

/** A place in a topic, as the operator chooses it. */
export interface Place {
  /** Absent: all. */
  readonly partition?: number | undefined
  readonly kind: 'newest' | 'start' | 'end' | 'time' | 'offset'
  /** The time or the offset. */
  readonly text: string
}

/** As the API takes it; `undefined` while the choice is not complete. */
export function positionOf({ kind, text, partition }: Place): string | undefined {
  if (kind === 'newest') return 'end'
  if (kind === 'start' || kind === 'end') return kind
  const typed = text.trim()
  const isOffset = /^\d+$/.test(typed)
  const isComplete = kind === 'offset' ? isOffset && partition !== undefined : typed !== '' && !isOffset
  return isComplete ? typed : undefined
}

interface PlaceFieldsProps {
  readonly label: string
  readonly kinds: readonly Place['kind'][]
  readonly partitions: number
  readonly place: Place
  readonly onPlace: (place: Place) => void
}

export function PlaceFields({ label, kinds, partitions, place, onPlace }: PlaceFieldsProps) {
  const { kind, text, partition } = place
  const type = (typed: string): void => onPlace({ ...place, text: typed })
  return (
    <div class="place-fields">
      <Segments
        label={label}
        values={kinds}
        current={kind}
        textOf={(each) => t(`place.${each}`)}
        onChoose={(chosen) => onPlace({ partition, kind: chosen, text: chosen === 'time' ? '15m' : '' })}
      />
      <select
        aria-label={t('partition')}
        value={partition ?? ''}
        onChange={({ currentTarget: { value } }) =>
          onPlace({ ...place, partition: value === '' ? undefined : Number(value) })
        }
      >
        <option value="">{t('allPartitions')}</option>
        {Array.from({ length: partitions }, (_, each) => (
          <option key={each} value={each}>
            {t('partitionNumber', { partition: each })}
          </option>
        ))}
      </select>
      {kind === 'time' ? (
        <Field label={t('timeLabel')} placeholder="2026-01-31T12:00:00Z, 15m" value={text} onInput={type} />
      ) : null}
      {kind === 'offset' ? <Field label={t('place.offset')} value={text} onInput={type} /> : null}
      {kind === 'offset' && partition === undefined ? <p class="dim">{t('offsetNeedsPartition')}</p> : null}
    </div>
  )
}

import { useCallback } from 'preact/hooks'
import { blocks } from '../../api/blocks.ts'
import { usePolled } from '../../live/polled.ts'
import { ListPanel } from '../../parts/list-panel.tsx'
import { PartProblem } from '../../parts/part-problem.tsx'
import { attempt } from '../../parts/toasts.tsx'
import { addressOfSearch } from '../../route.ts'
import { formatMoment } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { DeleteButton } from './delete-button.tsx'
import { t } from './text.ts'

export function DeadLetters({ name }: { readonly name: string }) {
  const polled = usePolled(useCallback(() => blocks.actors.dead({ name }), [name]))
  const resolve = (action: 'replay' | 'drop', id: string): Promise<void> =>
    attempt(async () => {
      await blocks.actors[action]({ name, id })
      polled.refresh()
      return () => t(action === 'replay' ? 'replayed' : 'dropped')
    })
  const replayAll = (): Promise<void> =>
    attempt(async () => {
      const { ids } = await blocks.actors.replayAll({ name })
      polled.refresh()
      return () => t('replayedAll', { count: ids.length })
    })
  return (
    <>
      <PartProblem problem={polled.problem} />
      <ListPanel
        title={t('deadLetters')}
        note={t('deadNote')}
        test="actor-dead-letters"
        items={polled.value ?? []}
        keyOf={({ id }) => id}
        columns={[
          [
            t('actor'),
            ({ actor }) => <a href={addressOfSearch('actors', { name, id: actor })}>{actor}</a>,
            'break',
          ],
          [t('delivery'), ({ type, target, input }) => `${type} ${target}(${input})`, 'break'],
          [t('error'), ({ error }) => error, 'break'],
          [t('failedAt'), ({ atMs }) => formatMoment(atMs, locale.value)],
          [
            t('actions'),
            ({ id, actor, target }) => (
              <div class="button-row">
                <button class="button" type="button" onClick={() => void resolve('replay', id)}>
                  {t('replay')}
                </button>
                <DeleteButton
                  action="drop"
                  subject={`${actor}: ${target}`}
                  onConfirm={() => resolve('drop', id)}
                />
              </div>
            ),
          ],
        ]}
      />
      {(polled.value?.length ?? 0) > 1 && (
        <button class="button" type="button" onClick={() => void replayAll()}>
          {t('replayAll')}
        </button>
      )}
    </>
  )
}

import { useState } from 'preact/hooks'
import { blocks } from '../../api/blocks.ts'
import { Dialog } from '../../parts/dialog.tsx'
import { Field } from '../../parts/field.tsx'
import { attempt } from '../../parts/toasts.tsx'
import { formatCount } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { t } from './text.ts'

export type CacheOrder =
  { readonly kind: 'delete'; readonly key: string } | { readonly kind: 'invalidateTag' | 'clear' }

/** Asks before entries are deleted. */
export function CacheDialog({
  name,
  order,
  onClose,
  onDone,
}: {
  readonly name: string
  readonly order: CacheOrder
  readonly onClose: (isConfirmed: boolean) => void
  readonly onDone: () => void
}) {
  const { kind } = order
  const [tag, setTag] = useState('')
  const carryOut = async () => {
    onClose(true)
    await attempt(async () => {
      const { deleted } = await carriedOut(name, order, tag)
      return () => t('done', { count: formatCount(deleted, locale.value) })
    })
    onDone()
  }
  return (
    <Dialog
      title={t(`ask.${kind}`, { name, key: order.kind === 'delete' ? order.key : '' })}
      confirmText={t(kind)}
      isDangerous
      canConfirm={kind !== 'invalidateTag' || tag !== ''}
      onConfirm={() => void carryOut()}
      onClose={() => onClose(false)}
    >
      <p>{t('meaning')}</p>
      {kind === 'invalidateTag' ? <Field label={t('tag')} value={tag} onInput={setTag} isMonospace /> : null}
    </Dialog>
  )
}

function carriedOut(name: string, order: CacheOrder, tag: string) {
  if (order.kind === 'delete') return blocks.caches.delete({ name, key: order.key })
  return order.kind === 'clear'
    ? blocks.caches.clear({ name })
    : blocks.caches['invalidate-tag']({ name, tag })
}

// Shows the type of a name in an example: on hover, on a tap, and on focus. An example is one tab stop; arrow keys move within it.
import { findAll } from './find.ts'

const marginPx = 8
/** Time to move the pointer from a name into its tip. */
const lingerMs = 200

export class TypeTip {
  readonly #tip = Object.assign(document.createElement('div'), {
    id: '_tip',
    className: 'tip',
    role: 'tooltip',
    hidden: true,
  })
  #name: HTMLElement | undefined
  #timer: ReturnType<typeof setTimeout> | undefined

  start(): void {
    document.body.append(this.#tip)
    addEventListener('pointerover', ({ target, pointerType }) => {
      if (pointerType === 'mouse') this.#point(target, lingerMs)
    })
    addEventListener('pointerup', ({ target }) => this.#point(target, 0))
    addEventListener('focusin', ({ target }) => {
      // A tap on a name goes on to focus its example.
      if (!(target as Element).contains(this.#name ?? null)) this.#point(target, 0)
    })
    addEventListener('keydown', (event) => this.#onKey(event))
    addEventListener('scroll', () => this.#place(), { capture: true, passive: true })
    addEventListener('resize', () => this.#show(undefined))
  }

  #point(target: EventTarget | null, hideAfterMs: number): void {
    clearTimeout(this.#timer)
    if (!(target instanceof Element) || this.#tip.contains(target)) return
    const name = target.closest<HTMLElement>('.typed')
    if (name === null) this.#timer = setTimeout(() => this.#show(undefined), hideAfterMs)
    else this.#show(name)
  }

  #onKey(event: KeyboardEvent): void {
    if (event.key === 'Escape') this.#show(undefined)
    const step = { ArrowRight: 1, ArrowLeft: -1 }[event.key]
    const focused = document.activeElement as HTMLElement | null
    const example = focused?.closest('.code pre')
    if (step === undefined || !focused || !example || event.altKey || event.metaKey || event.shiftKey) return
    const names = findAll('.typed', example)
    const next = names[names.indexOf(focused) + step]
    if (next === undefined) return
    event.preventDefault()
    next.tabIndex = -1
    next.focus()
  }

  #show(name: HTMLElement | undefined): void {
    if (name === this.#name) return
    this.#name?.removeAttribute('aria-describedby')
    this.#name = name
    const template = name?.closest('.code')?.querySelectorAll('template')[Number(name.dataset['tip'])]
    this.#tip.hidden = template === undefined
    if (template === undefined) return
    name?.setAttribute('aria-describedby', this.#tip.id)
    this.#tip.replaceChildren(template.content.cloneNode(true))
    this.#place()
  }

  /** Below the name, or above it where there is no room; never outside the window. */
  #place(): void {
    if (this.#name === undefined) return
    const { left, top, bottom } = this.#name.getBoundingClientRect()
    const { offsetWidth, offsetHeight, style } = this.#tip
    const leftMax = document.documentElement.clientWidth - offsetWidth - marginPx
    const isBelow = bottom + offsetHeight + marginPx < innerHeight || top < offsetHeight + marginPx
    style.left = `${Math.max(marginPx, Math.min(left, leftMax))}px`
    style.top = `${isBelow ? bottom + 4 : top - offsetHeight - 4}px`
  }
}

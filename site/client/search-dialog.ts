// The search dialog. It loads the passages when it is first opened.
import { find, findAll } from './find.ts'
import { type Hit, type Passage, PassageIndex } from '../passage-index.ts'

export class SearchDialog {
  readonly #dialog = find<HTMLDialogElement>('dialog.search')
  readonly #input = find<HTMLInputElement>('.search input')
  readonly #results = find('.search .results')
  readonly #status = find('.search [role=status]')
  readonly #script = new URL(this.#dialog.dataset['index'] ?? '', location.href)
  #index: PassageIndex | 'loading' | 'failed' | undefined
  #chosen = 0

  start(): void {
    find('.open-search').addEventListener('click', () => this.#open())
    addEventListener('keydown', (event) => {
      const isShortcut = event.key === '/' || (event.key === 'k' && (event.ctrlKey || event.metaKey))
      if (!isShortcut || this.#dialog.open) return
      event.preventDefault()
      this.#open()
    })
    this.#dialog.addEventListener('click', ({ target }) => {
      if (target === this.#dialog || (target as Element).closest('a, button')) this.#dialog.close()
    })
    this.#input.addEventListener('input', () => this.#show())
    this.#input.addEventListener('keydown', (event) => this.#onKey(event))
  }

  #open(): void {
    this.#dialog.showModal()
    this.#input.select()
    if (this.#index !== undefined) return
    this.#index = 'loading'
    void load(this.#script)
      .catch(() => 'failed' as const)
      .then((index) => {
        this.#index = index
        this.#show()
      })
  }

  #onKey(event: KeyboardEvent): void {
    // While Chinese is being typed, these keys choose its characters. Safari says so only by the key code.
    if (event.isComposing || event.keyCode === 229) return
    if (event.key === 'Enter') findAll('a', this.#results)[this.#chosen]?.click()
    else if (event.key === 'ArrowDown') this.#choose(this.#chosen + 1)
    else if (event.key === 'ArrowUp') this.#choose(this.#chosen - 1)
    else return
    event.preventDefault()
  }

  #show(): void {
    const query = this.#input.value.trim()
    const hits = typeof this.#index === 'object' ? this.#index.search(query) : []
    const state = typeof this.#index === 'string' ? this.#index : 'nothing'
    this.#status.textContent = query === '' || hits.length > 0 ? '' : (this.#dialog.dataset[state] ?? '')
    this.#results.replaceChildren(...hits.map((hit, index) => this.#option(hit, index)))
    this.#choose(0)
  }

  #choose(index: number): void {
    const options = findAll('a', this.#results)
    this.#chosen = (index + options.length) % Math.max(1, options.length)
    for (const [at, option] of options.entries()) option.ariaSelected = String(at === this.#chosen)
    options[this.#chosen]?.scrollIntoView({ block: 'nearest' })
    this.#input.setAttribute('aria-activedescendant', options[this.#chosen]?.id ?? '')
  }

  #option({ address, page, heading, text, terms }: Hit, index: number): HTMLElement {
    const href = new URL(`../${address}`, this.#script).href
    const option = Object.assign(document.createElement('a'), {
      href,
      id: `_result-${index}`,
      role: 'option',
      tabIndex: -1,
    })
    // Terms consist of letters and digits only.
    const pattern = new RegExp(`(${terms.toSorted((a, b) => b.length - a.length).join('|')})`, 'i')
    const start = Math.max(0, text.search(pattern) - 30)
    const excerpt = `${start > 0 ? '…' : ''}${text.slice(start, start + 200)}`
    option.append(
      marked('b', heading === '' ? page : `${page} › ${heading}`, pattern),
      marked('span', excerpt, pattern),
    )
    return option
  }
}

function marked(tag: string, text: string, pattern: RegExp): HTMLElement {
  const element = document.createElement(tag)
  for (const [index, textContent] of text.split(pattern).entries())
    element.append(
      index % 2 === 0 ? textContent : Object.assign(document.createElement('mark'), { textContent }),
    )
  return element
}

async function load(script: URL): Promise<PassageIndex> {
  await new Promise((onload, onerror) => {
    document.head.append(
      Object.assign(document.createElement('script'), { src: script.href, onload, onerror }),
    )
  })
  return PassageIndex.of(Reflect.get(self, 'passages') as Passage[])
}

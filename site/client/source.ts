// Colours the page of a source file.
import { highlight } from '../highlight.ts'
import { find } from './find.ts'

const code = find('.code code')
code.innerHTML = highlight(code.textContent, find('.code').dataset['language'] ?? '')

import {signal} from '@preact/signals'
import {useEffect} from 'preact/hooks'

/** subject is what the screen is about, for the title of the tab; empty if the address says it all. */
export const subject = signal('')

/** useSubject names what the screen is about, as long as the caller exists. */
export function useSubject(text: string | undefined): void {
  useEffect(() => {
    subject.value = text ?? ''
    return () => {
      if (subject.peek() === text) subject.value = ''
    }
  }, [text])
}

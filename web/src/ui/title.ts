import {signal} from '@preact/signals'
import {useEffect} from 'preact/hooks'

/** subject is the first part of the browser tab's title. If it is empty, the title uses the names in the URL. */
export const subject = signal('')

/** useSubject sets the subject of the tab's title while the calling component is mounted. */
export function useSubject(text: string | undefined): void {
  useEffect(() => {
    subject.value = text ?? ''
    return () => {
      if (subject.peek() === text) subject.value = ''
    }
  }, [text])
}

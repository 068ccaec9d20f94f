// The screens that nobody needs at night. They are a file of their own, which keeps the first load small.

export {Access} from './access'
export {Audit} from './audit'
export {Edit, New} from './edit'
export {path} from '../router'

import { mount } from 'svelte';
import App from './App.svelte';
import { dropRepeatedPresses } from './lib/gestures';
import './style.css';

dropRepeatedPresses();
mount(App, { target: document.body });

// Package parity sends the same plain TCP or UDP traffic through a real pen and through haproxy or
// nginx, and reports where pen serves worse. README.md says what a seed draws and how it is judged.
package parity
